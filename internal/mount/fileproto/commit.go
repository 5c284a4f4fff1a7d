package fileproto

import (
	"cmp"
	"context"

	"github.com/varvefs/varve/client/writeback"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// Commit is one wire.Commit in flight.
type Commit struct {
	Req   wire.Commit
	Reply wire.CommitReply
	files []*Inode // of Req.Files
	last  error    // the result for the last file
}

// Commit sends one wire.Commit for files that the caller has claimed (writeback.File.Claim), and unclaims them. The
// data that it reports as written must be durable already. Each file acts on its own result; the error is that of the
// call, or else of the last file.
func (m *Mount) Commit(ctx context.Context, files []*Inode, how writeback.How) error {
	c := &Commit{files: make([]*Inode, 0, len(files))}
	var shared *Commit // files under a shared W need a request of their own
	for _, f := range files {
		f.owner.Lock()
		switch file, ok := f.Compose(how); {
		case ok && f.caps.Shared():
			shared = cmp.Or(shared, &Commit{Req: wire.Commit{Shared: true}})
			shared.Req.Files, shared.files = append(shared.Req.Files, file), append(shared.files, f)
		case ok:
			c.Req.Files, c.files = append(c.Req.Files, file), append(c.files, f)
		default:
			if !f.life.Freed() && !f.Async.Making && (!f.holdsW() || f.data.Stranded()) {
				c.last = status.Errorf(status.NoLease, "inode %d: capability W was lost", f.ino)
			}
			f.data.Unclaim()
		}
		f.owner.Unlock()
	}
	if shared != nil {
		return m.sendBoth(ctx, c, shared)
	}
	return m.send(ctx, c)
}

// sendBoth sends two commits concurrently. If one waited for the other, its W could be lost and granted anew meanwhile.
func (m *Mount) sendBoth(ctx context.Context, c, shared *Commit) error {
	if len(c.files) > 0 && !m.Host.Go(func() { _ = m.send(m.Life, c) }) {
		_ = m.send(ctx, c) // fails, since the mount has ended, and unclaims the files
	}
	return m.send(ctx, shared)
}

func (m *Mount) send(ctx context.Context, c *Commit) error {
	if len(c.files) == 0 {
		return c.last
	}
	err := m.Host.Call(context.WithoutCancel(ctx), &c.Req, &c.Reply, c.Install)
	if err == nil {
		return c.last
	}
	m.Abandon(c)
	return err
}

// Abandon follows a failed call with a Commit. Its Install unclaims the files, and may still run if only the caller has
// given up, but not once the mount has ended.
func (m *Mount) Abandon(c *Commit) {
	if !m.ended() {
		return
	}
	for _, f := range c.files {
		f.owner.Lock()
		f.data.Unclaim()
		f.owner.Unlock()
	}
}

// ComposeAll claims the file for a Commit that the caller sends, and whose success makes all writes and attributes
// durable. It gives W back if the file is closed. It returns nil if there is nothing to commit, or if one Commit may not
// be enough.
func (f *Inode) ComposeAll() *Commit {
	d := f.data
	if d == nil || f.W() != WLent || f.Async.Any() || !d.Durable(d.Stamp()) || !d.Counted() || !d.Claim() {
		return nil
	}
	file, ok := f.Compose(writeback.CommitIdle)
	if !ok {
		d.Unclaim()
		return nil
	}
	return &Commit{Req: wire.Commit{Files: []wire.CommitFile{file}}, files: f.alone[:]}
}

// Install takes the answer, as for Host.Call.
func (c *Commit) Install(_ Call, err error) {
	for i, f := range c.files {
		f.owner.Lock()
		c.last = f.Committed(&c.Req.Files[i], &c.Reply, i, err)
		f.owner.Unlock()
	}
}

// Commit is Mount.Commit for this file alone.
func (f *Inode) Commit(ctx context.Context, how writeback.How) error {
	f.owner.Unlock()
	defer f.owner.Lock()
	return f.m.Commit(ctx, f.alone[:], how)
}

// CommitIdle syncs and commits files that background write-back has claimed. Files that do not become durable are left
// for the next round.
func (m *Mount) CommitIdle(files []*Inode) {
	m.Host.Sync(files)
	m.Host.Survey(files, writeback.CommitIdle)
	_ = m.Commit(m.Life, files, writeback.CommitIdle)
}

// Tend commits a file that is written continuously, or asks for its lost W again. Background write-back has claimed the
// file, and Tend unclaims it. If flush is set, all written data is made durable before the commit.
func (f *Inode) Tend(flush bool) {
	switch {
	case f.data.Stranded():
		f.regain()
	case flush && f.FlushDurable(f.m.Life) != nil, f.life.Freed():
	default:
		_ = f.Commit(f.m.Life, writeback.CommitNews)
		return
	}
	f.data.Unclaim()
}

// Compose returns a claimed file's entry for a wire.Commit, or false if there is nothing to commit.
func (f *Inode) Compose(how writeback.How) (wire.CommitFile, bool) {
	f.owner.Composing()
	if f.life.Freed() || f.Async.Making || !f.holdsW() {
		return wire.CommitFile{}, false
	}
	a, closed := f.attr, f.Closed()
	m := wire.CommitFile{
		Ino: f.ino, Size: a.Size, Mtime: a.Mtime, Ctime: a.Ctime, Mode: a.Mode, Uid: a.Uid, Gid: a.Gid, Atime: a.Atime,
		DropW: how == writeback.CommitIdle && closed && f.caps.May(inode.W) && !f.Async.Setting(),
	}
	if !f.data.Compose(f.m.Host.Now(), how, closed, &m) {
		return m, false
	}
	if how == writeback.CommitYielded && f.caps.Shared() {
		m.Yielded = f.share.yielded(m.Ended)
	}
	return f.owner.Composed(m), true
}

// Committed applies the master's answer for file i of a wire.Commit, and unclaims the file.
func (f *Inode) Committed(m *wire.CommitFile, reply *wire.CommitReply, i int, err error) error {
	if err == nil {
		if i >= len(reply.Codes) || i >= len(reply.Attrs) {
			err = status.Errorf(status.BadMessage, "commit of inode %d was not answered", f.ino)
		} else if code := status.Code(reply.Codes[i]); code != status.OK {
			err = status.Errorf(code, "commit of inode %d", f.ino)
		}
	}
	d := f.data
	defer d.Unclaim()
	if f.life.Freed() && err != nil {
		err = status.Stale // whatever the answer was
	}
	if m.DropW { // unless W was lost with a connection meanwhile
		f.caps.Downgrade()
	}
	shared := f.caps.Shared()
	if status.CodeOf(err) == status.NoLease {
		f.dropW()
	}
	if d.Committed(f.m.Host.Now(), m, err); shared {
		d.Disown()
	}
	if len(m.Yielded) > 0 && d.Stranded() { // the master may have passed those chunks on before it took W
		f.share.undelivered = true
	}
	switch {
	case f.life.Freed():
		return nil
	case Gone(err):
		f.Free()
		return nil // the file is gone, so there is nothing to commit
	case status.CodeOf(err) == status.NoLease:
		return err
	case err != nil:
		f.m.Log.Error("the master refused a commit", "inode", uint64(f.ino), "err", err)
		f.owner.Observe(CommitRefused, err)
		if d.Fail(err); m.DropW {
			f.caps.Drop(inode.R)
			f.forget()
		}
		return err
	}
	a := &reply.Attrs[i]
	if f.caps.Shared() {
		*f.attr = f.Shown(a) // if W is lost and regained unshared, no Commit may report less than the master had
	}
	d.Told(m, a.Size, a.Mtime, f.attr.Size)
	f.owner.Committed()
	d.Unclaim() // before Learn: the master's attributes are newer, except for local changes since
	blocks := f.attr.Blocks
	if f.Learn(a); f.attr.Blocks != blocks {
		f.owner.Recounted() // a chunk that was allocated in advance is gone
	}
	return nil
}
