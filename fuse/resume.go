package fuse

import (
	"cmp"
	"fmt"
	"math"
	"time"
	"unsafe"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/fuse/internal/abi"
	"github.com/varvefs/varve/fuse/internal/cache"
	"github.com/varvefs/varve/fuse/internal/options"
	"github.com/varvefs/varve/fuse/internal/state"
	"github.com/varvefs/varve/fuse/internal/transport"
	"github.com/varvefs/varve/inode"
)

// The kernel's caches outlive a process, too. The next client inherits the capabilities that back them. After a
// crash it has the kernel forget all names and attributes; for pages see cache/handover.go.

// maxTakeovers ends a mount in which a program would hang for ever, however long each process lives.
const maxTakeovers = 10

// CanResume reports whether Resume could go on with cfg.State, which another process may still have. It changes nothing.
func CanResume(cfg Config) error {
	if cfg.State == nil {
		return errNoState
	}
	store, err := state.Inspect(cfg.State)
	if err != nil {
		return err
	}
	defer store.Close()
	cfg.Client = nil
	return transport.Agree(gofuse.NewProtocolServer(gofuse.NewDefaultRawFileSystem(), cfg.agreed(store.Mount)), store.Mount)
}

// agreed completes cfg, and returns the protocol without what the kernel was not promised.
func (cfg *Config) agreed(m *state.Mount) *gofuse.MountOptions {
	(*options.Options)(&cfg.Options).ApplyIgnored()
	o := cfg.complete()
	p := protocol(o, !m.MapsAll, cfg.Log)
	p.ExtraCapabilities |= gofuse.CAP_ATOMIC_O_TRUNC // releases up to 0.5.0 have agreed to it
	p.DisabledCapabilities = ^m.Flags
	return p
}

// Resume goes on with the mount of a process that was suspended or has crashed, and runs no more. It takes over its
// Devices. Programs wait until Server.Connect brings the successor of its client; cfg.Client is not used.
func Resume(cfg Config, devices []int) (*Server, error) {
	if cfg.State == nil || len(devices) == 0 {
		return nil, errNoState
	}
	store, err := state.Open(cfg.State)
	if err != nil {
		return nil, err
	}
	left, err := store.Handover()
	if err = cmp.Or(err, unix.SetNonblock(devices[0], false)); err != nil {
		return nil, err
	}
	agreed := cfg.agreed(store.Mount)
	s, err := newServer(cfg, store, store.Mountpoint(), devices[0])
	if err != nil {
		return nil, err
	}
	s.resumed = &resumed{f: s.fs, lost: map[inode.Ino]bool{}, syncing: map[*handle]bool{}}
	read := store.Requests.Inherit()
	changed := changedBy(read)
	var unanswered []*state.Request
	s.conn, unanswered, err = transport.Resume(devices, read, left.Writes, s.connConfig(cfg, agreed), s.resumed)
	if store.CountTakeover(unanswered) >= maxTakeovers {
		err = fmt.Errorf("a call has waited through %d crashes", maxTakeovers)
	}
	if err != nil {
		s.finish()
		return nil, err
	}
	s.resumed.load(left, unanswered)
	for _, ino := range changed {
		s.fs.inodes.Outdate(ino)
	}
	s.fs.notify.Attach(s.channel.Tell, s.resumed.root, s.log)
	s.start()
	s.fs.notify.Finish(left)
	return s, nil
}

// changedBy lists the files of which requests may have changed more than the kernel knows, or less.
func changedBy(requests []*state.Request) (files []inode.Ino) {
	for _, q := range requests {
		switch h := q.Header(); {
		case q.Repeatable():
		case h.Opcode == abi.OpCopyRange:
			files = append(files, inode.Ino(abi.As[gofuse.CopyFileRangeIn](q.Bytes[:]).NodeIdOut))
		default:
			files = append(files, inode.Ino(h.NodeId))
		}
	}
	return files
}

// resumed is the file system from Resume until it has a client.
type resumed struct {
	f       *fileSystem
	lost    map[inode.Ino]bool // have lost pages that were changed through a mapping
	syncing map[*handle]bool   // an FSYNC or FSYNCDIR may have consumed their error
}

func (r *resumed) root() inode.Ino {
	if r.f.gate.passed() {
		return r.f.client.Root()
	}
	return inode.Ino(r.f.store.Mount.Root.Load())
}

// load makes the handles again.
func (r *resumed) load(left *state.Handover, unanswered []*state.Request) {
	f, waits, failing := r.f, map[uint64]bool{}, 0
	for _, q := range unanswered {
		if waits[q.Header().Unique] = true; !q.Repeatable() && left.Writes[q.Header().Unique] == nil {
			failing++
		}
	}
	if failing > 0 {
		f.log.Warn("calls that were under way at a crash fail with EIO; they may have taken effect", "dir", f.dir, "calls", failing)
	}
	for fh, saved := range f.store.Handles.All() {
		if waits[saved.Request] { // the kernel has never heard of it
			f.store.Handles.Remove(fh)
			continue
		}
		h := f.newHandle(*saved)
		if !h.Dir {
			h.open.Inherit(saved)
		}
		h.tool.Keep(left.Tools[uint64(fh)])
		h.placement.first = true
		f.open.put(fh, h)
		if node := uint64(h.Ino); !left.Suspended && h.writable() && f.failed.get(node) == nil { // a rollback may follow
			f.writeFailed(node, math.MaxUint64, gofuse.EIO)
		}
	}
	f.tickets.Load(left.Tickets)
	f.dirs.Absent.Store(f.store.Mount.Absent)
	for _, ino := range f.inodes.Import(left) {
		r.lost[ino] = true
		f.inodes.Outdate(ino)
	}
	for _, q := range unanswered {
		if op := q.Header().Opcode; q.Begun() && (op == abi.OpFsync || op == abi.OpFsyncDir) {
			if h := f.open.get(abi.As[gofuse.FsyncIn](q.Bytes[:]).Fh); h != nil {
				r.syncing[h] = true
			}
		}
	}
}

// fileOf returns the handle of a READ or WRITE, or nil.
func (r *resumed) fileOf(in []byte) *handle {
	if h := r.f.open.get(abi.As[gofuse.ReadIn](in).Fh); h != nil && !h.Dir {
		return h
	}
	return nil
}

// Park is transport.Parker's. It lets the client drop pages while it connects.
func (r *resumed) Park(in, out []byte, lost bool) (n int, done bool) {
	q, h := abi.As[gofuse.WriteIn](in), r.fileOf(in) // a READ has the same layout
	if h == nil || q.Opcode != abi.OpRead && q.Opcode != abi.OpWrite {
		return 0, false
	}
	held := cache.Span{Off: int64(q.Offset), End: int64(q.Offset) + int64(q.Size)}
	switch {
	case q.Opcode == abi.OpRead:
	case q.WriteFlags&gofuse.WRITE_CACHE == 0:
		held.Off = max(held.Off, held.End-1)
	case lost:
		r.lost[h.Ino] = true
	case r.f.notify.Postpone(r.f.ctx, h.open, h, [][]byte{in[unsafe.Sizeof(q):]}, held.Off):
		return abi.AnswerWith(out, q.Unique, &gofuse.WriteOut{Size: q.Size}), true
	}
	h.open.Park(held)
	return 0, false
}

// Overdue is transport.Parker's.
func (r *resumed) Overdue(in, out []byte, waited time.Duration) (n int, done bool) {
	if h := abi.Header(in); waited > awayPatience && h.NodeId == gofuse.FUSE_ROOT_ID {
		return r.f.answerUmount(h, out)
	}
	return 0, false
}

// Abandon is transport.Parker's. The kernel's pages have the bytes of a WRITE already.
func (r *resumed) Abandon(in []byte) {
	if h := r.fileOf(in); h != nil && abi.Header(in).Opcode == abi.OpWrite {
		r.f.notify.Forget(h.Ino)
	}
}

// connect gives the handles the files of the client, and opens the gate.
func (r *resumed) connect() {
	f, files := r.f, r.f.client.Inherited()
	for _, h := range f.open.all() {
		file := files[h.File]
		if file == nil {
			continue
		}
		delete(files, h.File)
		if r.lost[h.Ino] || r.syncing[h] && file.HasFailed() {
			file.MarkLost()
		}
		if h.Dir {
			h.setDir(file.Dir())
		} else {
			h.file = file
		}
	}
	for _, file := range files {
		_ = file.Close() // nobody is left to hear of an error
	}
	f.resumedAt = f.client.Now().Add(time.Second).UnixNano() // the clocks may differ a little
	f.inodes.Connected()
	_ = f.store.SetHandover(nil) // the next answer outdates it
	f.gate.open(f.client.ReadOnly(), f.client.Rule() != nil)
}
