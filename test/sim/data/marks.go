package data

// mark names a rare branch of the model. A scenario that is about the branch fails unless the run has reached it.
type mark string

const (
	syncWaited      mark = "a Sync has arrived before its bytes were on the disk"
	statBeforeApply mark = "stat has shown the old size while only standbys had applied a truncation"
	snapBeforeApply mark = "a program has looked for snapshots while only standbys had applied an entry"
	sourceLacksKin  mark = "the target of a copy has asked for common bytes, and the source lacks a version of the chunk"
	fullWithCopies  mark = "a file on full disks was truncated before it was coded"
)

// markIf notes that the run has reached a mark.
func (w *world) markIf(reached bool, m mark) {
	if !reached {
		return
	}
	if w.marks == nil {
		w.marks = map[mark]bool{}
	}
	w.marks[m] = true
	w.Notef("MARK: %s", m)
}
