package clone

import (
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/security/access"
	"github.com/varvefs/varve/master/internal/pipeline"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// removeStep is how many names one turn of the loop visits, and how many removals are in flight.
const removeStep = 512

// removal is a walk that removes a clone. A dry run first checks that all of the tree is unchanged and that the
// caller may remove it; with DropArgs.Part each inode is judged by itself instead. What changes during the walk is left
// in either case.
type removal struct {
	m       *Manager
	who     *access.Caller
	args    *wire.DropArgs
	once    pipeline.Request // decided when the name itself is removed
	earlier uint64           // names that earlier leaders have removed for it
	answer  func(*wire.DropReply, error)

	dryRun   bool
	stack    []openDir // the outermost first
	inFlight int
	reply    wire.DropReply
	metRoot  bool // of read-only snapshots
}

// openDir is a directory that is being read.
type openDir struct {
	ino    inode.Ino
	name   pipeline.Name
	cookie uint64
}

// Remove answers wire.AskDropCopy: it removes a tree that a clone has made.
func (m *Manager) Remove(who *access.Caller, args *wire.DropArgs, once pipeline.Request, answer func(*wire.DropReply, error)) {
	last, _ := once.Resume(m.st)
	if res, ok := once.Executed(m.st); ok && res.Code == status.OK {
		answer(&wire.DropReply{Removed: max(last.Succeeded, 1)}, nil)
		return
	}
	r := &removal{m: m, who: who, args: args, once: once, earlier: last.Succeeded, answer: answer, dryRun: !args.Part}
	r.start()
}

// start starts a pass over the tree.
func (r *removal) start() {
	at := pipeline.Name{Dir: inode.Ino(r.args.Parent), Name: r.args.Name}
	ino, found := r.m.st.Lookup(at.Dir, at.Name)
	err := r.who.Search(at.Dir)
	switch {
	case err != nil:
	case !found:
		err = status.NotFound
	case r.dryRun:
		err = r.who.Add(at.Dir) // as unlink(2) says
	}
	if err != nil {
		r.answer(nil, err)
		return
	}
	r.reply = wire.DropReply{Removed: r.earlier}
	r.visit(at, ino)
	r.step()
}

// visit enters a directory, or removes anything else.
func (r *removal) visit(at pipeline.Name, ino inode.Ino) {
	switch a, _ := r.m.st.Attr(ino); {
	case a.Kind != inode.Dir:
		r.remove(at, ino)
	case a.Size > 0 && r.who.List(ino) != nil:
		r.reply.Left++
	default:
		r.stack = append(r.stack, openDir{ino: ino, name: at})
	}
}

// step continues the walk for one turn of the loop.
func (r *removal) step() {
	if r.m.closed {
		r.answer(nil, pipeline.ErrDeposed)
		return
	}
	for n := 0; n < removeStep && r.inFlight < removeStep && len(r.stack) > 0; n++ {
		if !r.next() {
			break
		}
	}
	switch {
	case r.inFlight > 0: // the last of them continues
	case len(r.stack) > 0:
		if !r.m.host.Post(r.step) {
			r.answer(nil, status.Closed)
		}
	case !r.args.Part && r.metRoot:
		r.answer(nil, status.Errorf(status.Busy, "a directory of the clone has read-only snapshots, a schedule or a limit; "+
			"remove those with 'varve snap' first"))
	case !r.args.Part && r.reply.Left > 0:
		r.answer(nil, status.Errorf(status.Perm,
			"%d files or directories have been changed, or are not yours to remove", r.reply.Left))
	case r.dryRun:
		r.dryRun = false
		r.start()
	default:
		r.answer(&r.reply, nil)
	}
}

// next visits the next name of the innermost directory, or leaves that; false: removals have to end first.
func (r *removal) next() bool {
	top := len(r.stack) - 1
	dir := &r.stack[top]
	var name string
	var child inode.Ino
	r.m.st.ReadDir(dir.ino, dir.cookie, 1, func(n string, cookie uint64, ino inode.Ino) bool {
		name, child, dir.cookie = n, ino, cookie
		return false
	})
	if child != 0 {
		r.visit(pipeline.Name{Dir: dir.ino, Name: name}, child)
		return true
	}
	if r.inFlight > 0 {
		return false
	}
	r.stack = r.stack[:top]
	r.remove(dir.name, dir.ino)
	return r.dryRun
}

// remove removes a name if its inode is as the clone made it and the caller may do so. A dry run only checks that.
func (r *removal) remove(at pipeline.Name, ino inode.Ino) {
	m := r.m
	a, _ := m.st.Attr(ino)
	if a.Extra&inode.Snapshot == 0 || r.who.Remove(at.Dir, ino) != nil {
		r.reply.Left++
		return
	}
	if r.dryRun {
		r.metRoot = r.metRoot || state.SnapsOf(m.st).IsRoot(ino)
		return
	}
	r.inFlight++
	m.host.Submit(&pipeline.Change{
		Names: []pipeline.Name{at},
		Touch: func() []inode.Ino { return []inode.Ino{ino} },
		Op: func(c pipeline.Pending) (state.Op, error) { // mounts have flushed their changes by now
			if now, _ := m.st.Lookup(at.Dir, at.Name); now != ino || r.who.Remove(at.Dir, ino) != nil {
				return nil, status.Perm
			}
			if r.who.Fence != 0 && !m.st.Within(at.Dir, r.who.Fence) {
				return nil, status.Stale // the directory has been moved meanwhile
			}
			if state.MirrorsOf(m.st).Over(at.Dir) != 0 {
				return nil, state.ErrInMirror
			}
			if at.Dir == inode.Ino(r.args.Parent) {
				c.Remember(r.once)
			} else {
				c.Remember(r.once.At(state.StageRunning))
			}
			op := state.Remove{Parent: at.Dir, Name: at.Name, Dir: a.Kind == inode.Dir, Hold: m.host.OpenIn(ino)}
			return &state.DropCopied{Remove: op}, nil
		},
		Done: func(res state.Result) {
			if _, exists := m.st.Attr(ino); !exists {
				m.host.Forget(ino)
			}
			r.ended(res.Code == status.OK)
		},
		Fail: func(error) { r.ended(false) },
	})
}

// ended counts a removal that is no longer in flight.
func (r *removal) ended(removed bool) {
	if removed {
		r.reply.Removed++
	} else {
		r.reply.Left++
	}
	if r.inFlight--; r.inFlight == 0 {
		r.m.host.Later(r.step)
	}
}
