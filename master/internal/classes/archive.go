package classes

import (
	"slices"

	"github.com/varvefs/varve/internal/data/class"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/wire"
)

// Limits of one step of the archiver. At ten steps a second, a round over 100 million inodes takes 20 minutes.
const (
	archiveWork  = 8192 // inodes and chunks that it looks at
	archiveFiles = 1024 // that it archives
)

// archiver walks round and round the table of inodes. A new leader begins a new round.
type archiver struct {
	at      uint32 // place in the table
	logging bool
}

// Tick archives some of the files that have reached the age of their class. The leader calls it ten times a second.
func (m *Manager) Tick() {
	a := &m.archiver
	archives := func(c *state.StorageClass) bool { return c.Defines(class.Archive) }
	if a.logging || !slices.ContainsFunc(m.table.Named(), archives) || !m.host.MastersHave(wire.Classes) {
		return
	}
	op := &state.Archive{Action: state.ArchiveByAge}
	op.Inos, a.at = m.table.DueFrom(a.at, archiveWork, archiveFiles, m.host.TrustedTime())
	if len(op.Inos) > 0 {
		a.logging = true
		m.host.Log(op, func(state.Result, error) { a.logging = false })
	}
}
