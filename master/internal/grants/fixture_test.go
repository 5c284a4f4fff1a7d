package grants

import (
	"testing"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/caps"
	"github.com/varvefs/varve/master/internal/pipeline/pipelinetest"
	"github.com/varvefs/varve/master/state"
)

// The sessions of a fixture. The state knows only a, so only a can have leases.
const (
	a uint64 = pipelinetest.Session + iota
	b
	c
	d
)

const rw = inode.R | inode.W

// fixture is the Host and the Recovery of a Manager with four sessions and one file.
type fixture struct {
	*pipelinetest.Host

	m      *Manager
	file   inode.Ino
	mounts map[uint64]*mount

	grace, marked, barrier, unread bool
	notesIgnored                   bool // by a recovery
	recovering                     map[chunk.ID]bool
}

func newFixture(t *testing.T) *fixture {
	t.Helper()
	f := &fixture{Host: pipelinetest.New(t), mounts: map[uint64]*mount{}, recovering: map[chunk.ID]bool{}}
	f.m, f.file = New(f), f.Create("/f", 0, 0)
	for _, id := range []uint64{a, b, c, d} {
		f.mounts[id] = &mount{}
		f.m.Join(id, f.mounts[id])
	}
	return f
}

func (f *fixture) State() *state.State                   { return f.Host.State }
func (f *fixture) Recovery() Recovery                    { return f }
func (f *fixture) Nanos() int64                          { return f.Now().UnixNano() }
func (f *fixture) InGrace() bool                         { return f.grace }
func (f *fixture) SummariesHold() bool                   { return true }
func (f *fixture) MarkedByOthers(inode.Ino, uint64) bool { return f.marked }
func (f *fixture) BehindBarrier(inode.Ino) bool          { return f.barrier }
func (f *fixture) MayHaveSwitched(inode.Ino) bool        { return false }
func (f *fixture) Asked(inode.Ino)                       {}
func (f *fixture) Start(id chunk.ID)                     { f.recovering[id] = true }
func (f *fixture) Has(id chunk.ID) bool                  { return f.recovering[id] }
func (f *fixture) Unread(inode.Ino) bool                 { return f.unread }
func (f *fixture) Sizeless(inode.Ino) bool               { return f.unread }

func (f *fixture) TrashAllows(_ uint64, _ inode.Ino, want inode.Rights) inode.Rights { return want }

func (f *fixture) StartFile(session uint64, ino inode.Ino, committed bool) {
	f.notesIgnored = f.notesIgnored || committed
	for _, k := range state.LeasesIn(f.State(), ino) {
		if k.Lease == session {
			f.Start(k.ID)
		}
	}
}

// answer has the mounts answer all revocations, and runs what has waited. It returns how many there were.
func (f *fixture) answer() (n int) {
	var answers []func()
	f.m.Send(func(id uint64, list []*caps.Revocation) bool {
		n += len(list)
		answers = append(answers, func() { f.m.Answered(id, list, nil) })
		return true
	})
	for _, answer := range answers {
		answer()
	}
	f.Run()
	return n
}

type mount struct{ gone, readOnly, barred, old, unseen bool }

func (m *mount) Unknown() bool                     { return false }
func (m *mount) Unheard() bool                     { return false }
func (m *mount) Gone() bool                        { return m.gone }
func (m *mount) Seen() bool                        { return !m.unseen }
func (m *mount) Outdates(inode.Ino)                {}
func (m *mount) Widens()                           {}
func (m *mount) LogLostWrite()                     {}
func (m *mount) Reaches(inode.Ino) bool            { return true }
func (m *mount) MayWrite(inode.Ino) bool           { return !m.readOnly }
func (m *mount) Barred(inode.Ino) bool             { return m.barred }
func (m *mount) TooOld(inode.Ino) bool             { return m.old }
func (m *mount) SnapRights(inode.Ino) inode.Rights { return caps.All }

func (m *mount) Claimable(_ inode.Ino, claimed inode.Rights) inode.Rights { return claimed }
