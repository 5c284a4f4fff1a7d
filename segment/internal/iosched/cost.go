package iosched

// Nanos is a duration, or a time since any beginning.
type Nanos int64

const (
	microsecond Nanos = 1000
	millisecond       = 1000 * microsecond
)

// Model estimates the disk time of operations.
type Model struct {
	Access Nanos // before the first byte
	PerMiB Nanos
}

// The models of a disk of 7,200 rpm and of a modest SSD. Only their order of magnitude matters.
var (
	HDD = Model{Access: 8 * millisecond, PerMiB: 5 * millisecond}
	SSD = Model{Access: 50 * microsecond, PerMiB: millisecond}
)

// Transfer is the time of n bytes that follow others on the disk.
func (m Model) Transfer(n int) Nanos { return m.PerMiB * Nanos(n) >> 20 }

// Cost is the time of n bytes at a place of their own.
func (m Model) Cost(n int) Nanos { return m.Access + m.Transfer(n) }
