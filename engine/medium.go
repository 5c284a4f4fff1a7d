package engine

// Medium is the kind of a disk: what an operation costs on it.
type Medium uint8

// The media.
const (
	SSD Medium = iota // any place is as near as any other
	HDD               // a seek costs as much as the transfer of a megabyte or two
)

func (m Medium) String() string {
	if m == HDD {
		return "hdd"
	}
	return "ssd"
}
