// Package classes is the leader's part for storage classes: it edits their table, describes them to tools, estimates
// what a change of class moves, and archives files by age. The table itself, and which rule applies to a chunk, are in
// package state; package chunks has placement obey.
//
// The master's loop owns a Manager for one term, and is its only caller. There are no locks.
package classes

import (
	"slices"
	"strings"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/data/class"
	"github.com/varvefs/varve/internal/security/access"
	"github.com/varvefs/varve/master/internal/pipeline"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// Host is the master's loop.
type Host interface {
	pipeline.Host

	// Writable lists the inodes on which a mount holds W.
	Writable() []inode.Ino
	// Capacity returns how many bytes of files fit under a policy, and why the chunkservers cannot meet it, if so.
	Capacity(policy class.Class) (room uint64, unmet error)
	// Copies counts the valid copies of a chunk, and those of them that can stay under a policy.
	Copies(id chunk.ID, policy class.Class) (valid, staying int)
	// CodingLacks returns an error that names the masters, chunkservers and mounts which know no stripes, or nil.
	CodingLacks() error
}

// Manager works on the classes of one state.
type Manager struct {
	host  Host
	st    *state.State
	table state.Classes

	edits    []func() // the first is under way: each builds on the table that the one before has left
	archiver archiver

	making map[inode.Ino]*state.StorageClass // directories of named classes that are logged and not yet applied
}

// New makes a Manager.
func New(host Host, st *state.State) *Manager {
	return &Manager{host: host, st: st, table: state.ClassesOf(st), making: map[inode.Ino]*state.StorageClass{}}
}

// Find returns the class with a name.
func (m *Manager) Find(name string) (*state.StorageClass, error) {
	if c := m.table.Find(name); c != nil {
		return c, nil
	}
	for _, c := range m.table.Named() {
		if strings.EqualFold(c.Name, strings.TrimSpace(name)) {
			return nil, status.Errorf(status.NotFound, "there is no class %q, but one named %q", name, c.Name)
		}
	}
	return nil, status.Errorf(status.NotFound, "there is no class %q; 'varve class list' shows all", name)
}

// List answers wire.AskClasses.
func (m *Manager) List(who *access.Caller) *wire.ClassList {
	list, use := &wire.ClassList{}, m.use()
	for _, c := range m.table.All() {
		list.Classes = append(list.Classes, m.infoFor(who, c, use[c.Number]))
	}
	return list
}

// Shown describes the classes for the status: the named ones, and others that are in use. While there are no named ones
// it lists none, since the counts by goal say it all.
func (m *Manager) Shown() (list []wire.ClassInfo) {
	if len(m.table.Named()) == 0 {
		return nil
	}
	use := m.use()
	for _, c := range m.table.All() {
		if n := use[c.Number]; c.Named() || n.Files+n.Dirs > 0 {
			list = append(list, m.info(c, n))
		}
	}
	return list
}

// Troubled counts the named classes in use that have a state which the chunkservers cannot meet, and of the others
// those that have one without room for a chunk.
func (m *Manager) Troubled() (unmet, full int) {
	for _, c := range m.Shown() {
		switch {
		case c.Number < state.FirstNamedClass || !c.InUse():
		case c.Unmet() != nil:
			unmet++
		case slices.ContainsFunc(c.States, func(s wire.ClassState) bool { return s.Room < chunk.Size }):
			full++
		}
	}
	return unmet, full
}

// Info describes one class to a caller.
func (m *Manager) Info(who *access.Caller, c *state.StorageClass) wire.ClassInfo {
	return m.infoFor(who, c, m.use()[c.Number])
}

// infoFor leaves out the use unless the caller may see all of the file system.
func (m *Manager) infoFor(who *access.Caller, c *state.StorageClass, use state.Counters) wire.ClassInfo {
	if ownsCluster(who) {
		return m.info(c, use)
	}
	info := m.info(c, state.Counters{})
	info.UseHidden = true
	return info
}

// use gives the root and all below it, by the number of its class.
func (m *Manager) use() map[uint8]state.Counters {
	use, number := m.table.Below(inode.Root), m.table.Of(inode.Root).Number
	withRoot := use[number]
	withRoot.Dirs++
	use[number] = withRoot
	return use
}

func (m *Manager) info(c *state.StorageClass, use state.Counters) wire.ClassInfo {
	info := wire.ClassInfo{
		Number: c.Number, Name: c.Name, ClassSpec: specOf(&c.ClassDef),
		Files: use.Files, Dirs: use.Dirs, Chunks: use.Chunks, Size: use.Size,
	}
	for s := range class.State(class.States) {
		if !c.Defines(s) {
			continue
		}
		policy := c.Policy(s)
		room, unmet := m.host.Capacity(policy)
		shown := wire.ClassState{
			State: s.String(), Rule: c.Rules[s], Copies: policy.Copies(), Can: unmet == nil, Room: room,
			Strict: policy.Rule().Mode() == class.Strict,
		}
		if code := policy.Code(); code.Coded() {
			shown.Code = code.String()
		}
		if unmet != nil {
			shown.Why = unmet.Error()
		}
		info.States = append(info.States, shown)
	}
	return info
}
