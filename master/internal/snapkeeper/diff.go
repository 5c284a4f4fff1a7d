package snapkeeper

import (
	"cmp"
	"encoding/binary"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/security/access"
	"github.com/varvefs/varve/master/internal/barrier"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

const (
	pageBytes   = 256 << 10 // an answer ends after about so many
	pageSteps   = 128       // or so many steps
	changeBytes = 48        // of a change, without its paths

	// A cursor has a frame for each level of a tree that was added or removed, and must fit into wire.ToolBuffer.
	maxDepth  = 1000
	maxCursor = 11_000
)

// Diff answers wire.AskSnapDiff.
func (k *Keeper) Diff(q *Request, args *wire.SnapDiffArgs, answer func(*wire.SnapDiff, error)) {
	p := &diffPage{k: k, q: q, diff: state.Diff{Top: q.Dir, From: args.From, To: cmp.Or(args.To, state.Living)}}
	if err := cmp.Or(p.admit(), decodeCursor(&p.diff, args.Cursor)); err != nil {
		answer(nil, err)
		return
	}
	fill := func(more func() bool) bool {
		done, err := p.step(more)
		if done {
			answer(&p.reply, err)
		}
		return done
	}
	if p.diff.To != state.Living || len(args.Cursor) > 0 {
		k.run(fill)
		return
	}
	var b *barrier.Barrier // brings in what mounts have buffered
	b = k.barriers.New([]inode.Ino{q.Dir}, func() {
		b.End()
		k.run(fill)
	}, func(err error) { answer(nil, err) })
	b.Start()
}

// diffPage is one answer in the making.
type diffPage struct {
	k            *Keeper
	q            *Request
	diff         state.Diff
	reply        wire.SnapDiff
	bytes, steps int

	// For one step.
	who      *access.Caller
	listable map[inode.Ino]bool
}

func (p *diffPage) admit() (err error) {
	if p.who, err = p.k.reader(p.q); err != nil {
		return err
	}
	if d := &p.diff; !p.k.sees(p.who, d.Top, d.From) || d.To != state.Living && !p.k.sees(p.who, d.Top, d.To) {
		return errGone
	}
	for _, id := range []inode.SnapID{p.diff.From, p.diff.To} {
		if top := p.diff.Top.In(id); id != state.Living && p.k.snaps.ShownDir(top) != top {
			return status.Errorf(status.Invalid, "that snapshot of a directory above shows one of the mirror's own; name that one")
		}
	}
	p.listable = map[inode.Ino]bool{0: true}
	if p.diff.To == state.Living {
		return state.MirrorsOf(p.k.st).CheckCopyable(p.diff.Top, true)
	}
	return nil
}

func (p *diffPage) step(more func() bool) (done bool, err error) {
	if err := p.admit(); err != nil {
		return true, err
	}
	tooDeep := func() bool { return len(p.diff.Dirs) > maxDepth+2 }
	done, code := p.k.snaps.StepDiff(&p.diff, func() bool { return more() && p.bytes < pageBytes && !tooDeep() }, p.add)
	switch p.steps++; {
	case code == status.CrossDevice:
		return true, status.Errorf(status.Invalid, "the snapshots were taken of different directories; "+
			"name two of the same one, as 'varve snap list' shows them")
	case code != status.OK:
		return true, code
	case tooDeep():
		return true, status.Limitf(status.Invalid, "a tree of more than %d levels was added or removed; "+
			"compare the directories beside it", maxDepth)
	case !done && (p.bytes >= pageBytes || p.steps >= pageSteps):
		p.reply.Cursor = encodeCursor(&p.diff)
		return true, nil
	}
	return done, nil
}

// lists reports whether the caller could list a directory on its side, and those above it up to the top.
func (p *diffPage) lists(dir inode.Ino) bool {
	ok, known := p.listable[dir]
	if !known {
		top := dir == p.diff.Top || dir == p.diff.Top.In(dir.Snap())
		ok = p.who.Capable(access.CapDACRead) || p.who.List(dir) == nil && (top || p.lists(p.k.st.ParentOf(dir)))
		p.listable[dir] = ok
	}
	return ok
}

// add reports a difference as the caller would have seen it.
func (p *diffPage) add(d state.Difference) {
	had, has := d.Old.Ino != 0 && p.lists(d.Old.Dir), d.New.Ino != 0 && p.lists(d.New.Dir)
	c := wire.SnapChange{Path: d.New.Path, Dir: d.Kind == inode.Dir}
	switch {
	case had && has && d.What == state.Changed:
		c.What, c.Data = wire.SnapChanged, d.Data
	case had && has:
		c.What, c.From = wire.SnapRenamed, d.Old.Path
	case d.What == state.Changed || !had && !has:
		return
	case has:
		c.What = wire.SnapAdded
	default:
		c.What, c.Path = wire.SnapRemoved, d.Old.Path
	}
	p.reply.Changes = append(p.reply.Changes, c)
	p.bytes += changeBytes + len(c.Path) + len(c.From)
}

// encodeCursor writes where a diff goes on, as varints: the serial, and two for each frame.
func encodeCursor(d *state.Diff) []byte {
	b := binary.AppendUvarint(nil, d.Serial)
	for _, f := range d.Dirs {
		dir := uint64(f.Dir) << 1
		if f.Later {
			dir |= 1
		}
		b = binary.AppendUvarint(binary.AppendUvarint(b, dir), f.Bound)
	}
	return b
}

var errCursor = status.Errorf(status.BadMessage, "the cursor is not that of the last answer")

func decodeCursor(d *state.Diff, b []byte) error {
	var numbers []uint64
	for len(b) > 0 {
		x, n := binary.Uvarint(b)
		if n <= 0 || len(b) > maxCursor {
			return errCursor
		}
		numbers, b = append(numbers, x), b[n:]
	}
	if len(numbers) == 0 {
		return nil
	}
	if len(numbers)%2 == 0 {
		return errCursor
	}
	for d.Serial, numbers = numbers[0], numbers[1:]; len(numbers) > 0; numbers = numbers[2:] {
		d.Dirs = append(d.Dirs, state.DiffFrame{Dir: uint32(numbers[0] >> 1), Later: numbers[0]&1 != 0, Bound: numbers[1]})
	}
	return nil
}
