package checks

// SSDState is the health of the SSD that serves a chunkserver's hard disks. It is on the wire, in JSON and in metrics.
type SSDState string

// The states.
const (
	SSDOK       SSDState = "ok"
	SSDOpening  SSDState = "opening" // after a start, until the SSD serves or has another state
	SSDUnused   SSDState = "unused"  // no disk of the server counts as a hard disk
	SSDAbsent   SSDState = "absent"
	SSDDeleted  SSDState = "deleted" // a file in use was deleted, and is being replaced
	SSDReadOnly SSDState = "read-only"
	SSDFull     SSDState = "full"
	SSDSlow     SSDState = "slow"
	SSDDamaged  SSDState = "damaged" // the SSD has returned wrong bytes
	SSDFailed   SSDState = "failed"  // with an I/O error or a hang, or the path leads to something that is not ours to use
)

// SSDStates lists all values of SSDState.
var SSDStates = []SSDState{
	SSDOK, SSDOpening, SSDUnused, SSDAbsent, SSDDeleted, SSDReadOnly, SSDFull, SSDSlow, SSDDamaged, SSDFailed,
}

// Faulty reports whether the hard disks have to do without an SSD that they could use.
func (s SSDState) Faulty() bool { return ssdRemedies[s] != "" }

const (
	withoutSSD = "The hard disks serve without it, more slowly. "
	ssdRetried = " The chunkserver tries it again within 5 minutes, and at once after 'systemctl reload varve-chunkd'."
)

// ssdRemedies has the remedy for each faulty state. The general remedy of the check SSD is only for chunkservers of
// 0.6.0.
var ssdRemedies = map[SSDState]string{
	SSDAbsent:   "Mount or attach it, or a new one; the chunkserver takes it by itself. Disks that serve are slower until then.",
	SSDReadOnly: withoutSSD + "Make it writable for the chunkserver; the kernel's log says if an error has made it read-only." + ssdRetried,
	SSDFull:     withoutSSD + "Remove other files from it, but no log of a disk that may come back." + ssdRetried,
	SSDSlow:     withoutSSD + "Look for other load on it, a limit of its cgroup, heat or wear." + ssdRetried,
	SSDDamaged:  withoutSSD + "Replace it, then run 'systemctl reload varve-chunkd'. It is not tried again before that.",
	SSDFailed:   withoutSSD + "Remove the cause, of which the kernel's log may say more, or replace the SSD." + ssdRetried,
}
