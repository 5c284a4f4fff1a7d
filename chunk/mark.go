package chunk

import "fmt"

// Mark is a position in the changelog of a cluster. Chunkservers keep the latest one that a leader has given them, by
// which a master notices that its own changelog is older. The zero Mark says nothing.
type Mark struct {
	// Term names one term of a leader. Unlike an epoch it is not used again by a master that was set back. Later terms
	// have higher numbers.
	Term  uint64
	Index uint64 // of an entry that was committed
}

// Before reports whether m is earlier than other.
func (m Mark) Before(other Mark) bool {
	return m.Term < other.Term || m.Term == other.Term && m.Index < other.Index
}

// Later returns the later of two marks.
func (m Mark) Later(other Mark) Mark {
	if m.Before(other) {
		return other
	}
	return m
}

func (m Mark) String() string { return fmt.Sprintf("%016x/%d", m.Term, m.Index) }
