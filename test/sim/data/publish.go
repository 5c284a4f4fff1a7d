package data

import (
	"fmt"

	"github.com/varvefs/varve/client/meta"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/test/sim/seed"
	"github.com/varvefs/varve/wire"
)

// Two ways in which the programs of lives.go finish a file before it gets its name.

// put fills a file without a name and gives it extended attributes. Mostly it then links it.
func (u *fileUser) put(dir *file, name meta.Name, async bool) {
	w := u.w
	f := u.nameless(dir, async)
	if f == nil {
		return
	}
	defer f.close()
	for range w.Rng.IntN(5) {
		if w.Sleep(w.Between(0, seed.Ms)); w.One(2) {
			u.writeTo(f)
		} else {
			f.setXattr(&wire.SetXattr{Name: fmt.Sprint("user.", len(f.xattrs))})
		}
	}
	if to := u.directory(name.Dir); !w.One(5) && to.find(name.Name) == 0 {
		u.publishing(f.file, name, func() { to.link(name.Name, f.ino, async) })
	}
}

// nameless is open(2) with O_TMPFILE. It returns nil if that fails.
func (u *fileUser) nameless(dir *file, async bool) (f *open) {
	req := &wire.Make{Parent: dir.ino, What: inode.File, Mode: 0o644, Open: true, Lease: !u.w.One(4)}
	dir.lstat()
	u.calling(async, func() { _, f, _ = dir.make(req) })
	u.w.stats.Lives.countIf(req.Ino != 0, namelessQueued)
	return f
}

// setXattr sets an extended attribute of a file without a name, if that can be async.
func (f *file) setXattr(req *wire.SetXattr) {
	if !f.m.proto.Host.ReadyNameless() || !f.proto.Nameless() || !f.proto.Queueable() {
		return
	}
	req.Ino, req.Value, req.Queued = f.ino, []byte("value"), f.m.proto.Host.Wall()
	f.xattrs = append(f.xattrs, req.Name)
	f.proto.Enqueue(req)
	f.unlock()
}

// replace writes new files under one name, and moves each to the other.
func (u *fileUser) replace(tmp, name meta.Name, async bool) {
	dir := u.directory(tmp.Dir)
	for n := 1 + u.w.Rng.IntN(3); n > 0 && dir.find(tmp.Name) == 0; n-- {
		opened := len(u.opened)
		if u.create(dir, tmp.Name, async); len(u.opened) == opened {
			return
		}
		f := u.opened[opened]
		u.close(f)
		u.directory(name.Dir).find(name.Name)
		u.publishing(f.file, name, func() { u.move(tmp, name, 0, async) })
	}
}
