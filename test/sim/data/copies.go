package data

import (
	"encoding/json"
	"fmt"
	"slices"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/test/sim/seed"
	"github.com/varvefs/varve/wire"
)

// mostFiles is how many files a run has at most, with the copies that programs make.
const mostFiles = 6

// spareCopy is a copy that no program uses: it is there to be removed.
type spareCopy struct {
	name string
	ino  inode.Ino
}

// copyWork copies a file or a part of one, or removes a copy.
func (m *mount) copyWork(ino inode.Ino) error {
	w := m.w
	switch {
	case len(w.spares) > 0 && w.One(2):
		return m.dropSpare()
	case w.One(3):
		return m.share(ino, w.files[w.Rng.IntN(len(w.files))])
	}
	return m.snapshot(ino)
}

// ask puts a question about an inode to the master, as a tool does through a mount.
func ask[Answer any](m *mount, what string, args any) (answer Answer, err error) {
	text, err := json.Marshal(args)
	if err != nil {
		return answer, err
	}
	var reply wire.AdminReply
	if err := m.do(&wire.Admin{What: what, Args: text}, &reply, nil); err != nil {
		return answer, err
	}
	err = json.Unmarshal(reply.JSON, &answer)
	return answer, err
}

// share is 'cp --reflink' of one chunk into a file that is there already.
func (m *mount) share(from, to inode.Ino) error {
	w := m.w
	first, at := int64(w.Rng.IntN(2)), int64(w.Rng.IntN(2))
	end := first + 1
	w.Notef("%s: chunk %d of file %d becomes chunk %d of file %d, too", m.host, first, from, at, to)
	_, err := ask[wire.ShareReply](m, wire.AskShare, &wire.ShareArgs{From: uint64(from), To: uint64(to), First: first, End: &end, At: &at})
	return err
}

// snapshot is 'varve snapshot' of one file. Programs then use the copy, too, unless it is a spare one.
func (m *mount) snapshot(ino inode.Ino) error {
	w := m.w
	w.copies++
	name := fmt.Sprint("copy ", w.copies)
	w.Notef("%s: file %d is copied as %q", m.host, ino, name)
	made, err := ask[wire.CopyReply](m, wire.AskCopyTree, &wire.CopyArgs{Parent: uint64(inode.Root), Source: uint64(ino), Name: name, Time: w.wall().UnixNano()})
	if err != nil {
		return err
	}
	w.stats.Snapshots++
	if w.One(3) {
		w.spares = append(w.spares, spareCopy{name, inode.Ino(made.Ino)})
	} else if len(w.files) < mostFiles {
		w.files = append(w.files, inode.Ino(made.Ino))
	}
	return nil
}

// dropSpare removes a spare copy: what it shares with others must stay. Programs use what comes back from the trash.
func (m *mount) dropSpare() error {
	w := m.w
	i := w.Rng.IntN(len(w.spares))
	k := w.spares[i]
	w.spares = slices.Delete(w.spares, i, i+1)
	w.Notef("%s: removes %q, file %d", m.host, k.name, k.ino)
	if err := m.do(&wire.Remove{Parent: inode.Root, Name: k.name, Ino: k.ino}, &wire.RemoveReply{}, nil); err != nil {
		return err
	}
	if !w.plan.trash || len(w.files) == mostFiles {
		return nil
	}
	w.Sleep(w.Between(0, 500*seed.Ms))
	back, err := ask[wire.TrashWorkReply](m, wire.AskTrashRestore, &wire.TrashWorkArgs{Ino: uint64(inode.Root), Inos: []uint64{uint64(k.ino)}})
	if err != nil {
		return err
	}
	if back.Inodes == 1 {
		w.Notef("%s: file %d is back from the trash", m.host, k.ino)
		w.stats.Restored++
		w.files = append(w.files, k.ino)
	}
	return nil
}

// take gives a file some chunks of another one in place of its own.
func (f *content) take(from *content, first, count, at uint64) {
	const pages = chunk.Size / pageSize
	source := from.copy() // which may be the file itself
	for n := range f.pages {
		if n >= at*pages && n < (at+count)*pages {
			delete(f.pages, n)
		}
	}
	for n, p := range source.pages {
		if n >= first*pages && n < (first+count)*pages {
			f.pages[n-first*pages+at*pages] = p
		}
	}
	now := make([]byte, 0)
	for _, c := range f.open { // what was there has gone, whoever comes back
		if lo, hi := max(c.off, at*chunk.Size), min(c.off+uint64(len(c.new)), (at+count)*chunk.Size); lo < hi {
			now = slices.Grow(now[:0], int(hi-lo))[:hi-lo]
			f.read(lo, now)
			c.hide(lo, now)
			if at := lo - c.off; at < uint64(len(c.whole)) {
				copy(c.whole[at:], now)
			}
		}
	}
	for _, c := range source.open {
		lo, hi := max(c.off, first*chunk.Size), min(c.off+uint64(len(c.new)), (first+count)*chunk.Size)
		if lo >= hi {
			continue
		}
		part := *c
		part.old, part.new, part.whole = c.old[lo-c.off:hi-c.off], c.new[lo-c.off:hi-c.off], nil
		part.off, part.given = lo-first*chunk.Size+at*chunk.Size, true
		f.open = append(f.open, &part)
	}
}

// copy is what a snapshot that is taken now has. What its writers have not secured is in doubt there for good, if
// it is in doubt here: what they do about it later is about the original.
func (f *content) copy() *content {
	k := &content{ino: f.ino, size: f.size, mtime: f.mtime, times: slices.Clone(f.times), pages: map[uint64]*page{}}
	if f.last != nil && (f.shaky || !f.last.alive()) {
		k.last, k.shaky, k.given = f.last, true, true
	}
	for n, p := range f.pages {
		same := *p
		k.pages[n] = &same
	}
	for _, c := range f.open {
		same := *c
		same.old, same.new, same.whole = slices.Clone(c.old), slices.Clone(c.new), slices.Clone(c.whole)
		same.lost, same.given, same.remnant = c.doubtful(), true, false
		k.open = append(k.open, &same)
	}
	k.settle(func(c *change) bool { return !c.lost })
	return k
}
