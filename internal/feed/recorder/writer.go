package recorder

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"slices"
	"syscall"
	"time"

	"github.com/varvefs/varve/client"
	"github.com/varvefs/varve/client/fsys"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/feed"
	"github.com/varvefs/varve/wire"
)

const (
	lockName = "lock"
	// A segment ends at the first checkpoint behind segmentBytes, or when it has lasted for its share of Config.Keep.
	segmentBytes = 64 << 20
	segmentShare = 16
	writeBytes   = 1 << 20
)

// writer appends to a feed while it has its lock. It never writes to a segment that another writer has begun.
type writer struct {
	feed.End // with what is in buffer
	cfg      *Config
	client   *client.Client
	top      *fsys.Root // of the file system
	root     *fsys.Root // of the feed
	dir      inode.Ino
	lock     *fsys.File

	buffer []byte
	file   *fsys.File // nil: the next line begins a segment
	size   int
	begun  time.Time
	err    error // the first one; nothing is written behind it
}

// openWriter makes the directory if need be.
func openWriter(ctx context.Context, c *client.Client, cfg *Config) (*writer, error) {
	w := &writer{cfg: cfg, client: c, top: fsys.New(c, inode.Cred{}).NoSymlinks()}
	err := w.openDir(ctx, cfg.To)
	if errors.Is(err, syscall.ELOOP) || errors.Is(err, syscall.ENOTDIR) {
		err = fmt.Errorf("%w: %s is no directory, or its path has a symbolic link", ErrRefused, cfg.To)
	}
	if err == nil { // a reader that could open it could stop the feed
		w.lock, err = w.root.OpenFile(ctx, lockName, os.O_RDWR|os.O_CREATE, 0o600)
	}
	return w, err
}

// openDir refuses a directory that has another use, whose changes the feed would lack, or in which users can forge records.
func (w *writer) openDir(ctx context.Context, to string) (err error) {
	if err := w.top.MkdirAll(ctx, "."+path.Dir(to), 0o755); err != nil {
		return err
	}
	if err := w.top.Mkdir(ctx, "."+to, 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	if w.root, err = w.top.OpenRoot(ctx, "."+to); err != nil {
		return err
	}
	info, statErr := w.root.Stat(ctx, ".")
	entries, listErr := w.root.ReadDir(ctx, ".")
	segments, err := feed.Segments(w.root.FS(ctx))
	if err = cmp.Or(statErr, listErr, err); err != nil {
		return err
	}
	a := attrOf(info)
	switch w.dir = a.Ino; {
	case len(segments) == 0 && slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return e.Name() != lockName }):
		return fmt.Errorf("%w: %s has other files; give the feed a directory of its own", ErrRefused, to)
	case a.Uid != 0 || a.Mode&0o022 != 0:
		return fmt.Errorf("%w: %s must belong to root, and no other user may write to it", ErrRefused, to)
	case a.Mode&inode.MayExec != 0:
		w.cfg.Log.Warn("every user can read the feed, and so all names in it; run 'chmod o-rx' on its directory", "to", to)
	}
	return nil
}

// checkOf warns of a likely mistake. It is no error, since the directory may be made later.
func (w *writer) checkOf(ctx context.Context) {
	if info, err := w.top.Lstat(ctx, "."+w.cfg.Of); err != nil || !info.IsDir() {
		w.cfg.Log.Warn("there is no such directory, so the feed stays empty; its path begins at the root of the file system, "+
			"without the mount point", "of", w.cfg.Of)
	}
}

func attrOf(info fs.FileInfo) *inode.Attr {
	a, _ := info.Sys().(*inode.Attr)
	return a
}

// acquire takes the lock, and finds the end of the feed or returns feed.ErrNoFeed. It calls waiting if it has to wait.
// It removes what has expired, since a full quota may allow no write before that.
func (w *writer) acquire(ctx context.Context, waiting func()) error {
	err := w.lock.Flock(ctx, syscall.LOCK_EX|syscall.LOCK_NB)
	if errors.Is(err, syscall.EWOULDBLOCK) {
		if err := w.findEnd(ctx); errors.Is(err, ErrRefused) { // now, and not when the standby is needed
			return err
		}
		waiting()
		err = w.lock.Flock(ctx, syscall.LOCK_EX)
	}
	if err != nil {
		return err
	}
	if err = w.findEnd(ctx); err != nil && !errors.Is(err, feed.ErrNoFeed) {
		return err
	}
	return cmp.Or(w.expire(ctx), err)
}

func (w *writer) findEnd(ctx context.Context) (err error) {
	if w.End, err = feed.EndOf(w.root.FS(ctx)); err == nil && w.Checkpoint.Of != w.cfg.Of {
		err = fmt.Errorf("%w: %s has the feed of %s; give the feed of %s another directory", ErrRefused, w.cfg.To,
			w.Checkpoint.Of, w.cfg.Of)
	}
	return err
}

// close loses what was not committed, which the next writer records again.
func (w *writer) close() {
	if w.file != nil {
		_ = w.file.Close()
	}
	_ = w.lock.Close()
}

// check returns the first error, or that the lock is lost, or that readers would not find what is written.
func (w *writer) check(ctx context.Context) error {
	if _, err := w.lock.ReadAt(make([]byte, 1), 0); !errors.Is(err, io.EOF) {
		w.err = cmp.Or(w.err, err)
	}
	for _, f := range []*fsys.File{w.lock, w.file} {
		if f == nil || w.err != nil {
			break
		}
		name := path.Join(w.cfg.To, f.Name())
		open, openErr := f.Stat()
		named, err := w.top.Stat(ctx, "."+name)
		if w.err = cmp.Or(openErr, err); errors.Is(w.err, fs.ErrNotExist) || w.err == nil && attrOf(open).Ino != attrOf(named).Ino {
			w.err = fmt.Errorf("%s has been moved or removed", name)
		}
	}
	return w.err
}

// add appends a record, unless the feed has it already. The next commit reports an error.
func (w *writer) add(ctx context.Context, r *feed.Record) {
	switch {
	case w.err != nil, r.Cursor.Seq < w.Cursor.Seq && r.Cursor.Time <= w.Cursor.Time, r.Cursor == w.Cursor:
	case r.Cursor.Seq <= w.Cursor.Seq:
		w.err = errDiverged
	default:
		w.append(&feed.Line{Record: *r})
		if w.Cursor = r.Cursor; len(w.buffer) >= writeBytes {
			w.err = w.write(ctx)
		}
	}
}

func (w *writer) append(l *feed.Line) {
	if w.file == nil && len(w.buffer) == 0 {
		w.buffer = feed.Append(w.buffer, w.checkpointLine(w.Checkpoint))
	}
	w.buffer = feed.Append(w.buffer, l)
}

func (w *writer) checkpointLine(k feed.Checkpoint) *feed.Line {
	return &feed.Line{Cursor: w.Cursor, Checkpoint: &k}
}

func (w *writer) write(ctx context.Context) error {
	err := w.check(ctx)
	if err == nil && w.file == nil {
		w.Segment, w.size, w.begun = w.Segment+1, 0, time.Now()
		w.file, err = w.root.OpenFile(ctx, feed.SegmentName(w.Segment), os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o644)
	}
	if err == nil {
		_, err = w.file.Write(w.buffer)
	}
	w.size, w.buffer = w.size+len(w.buffer), w.buffer[:0]
	return err
}

// commit appends a checkpoint, and makes the feed durable up to it.
func (w *writer) commit(ctx context.Context, k feed.Checkpoint) error {
	if w.err != nil {
		return w.err
	}
	w.append(w.checkpointLine(k))
	if w.err = w.write(ctx); w.err == nil {
		w.Checkpoint, w.err = k, w.file.Sync()
	}
	if w.err == nil && w.Written != w.Segment {
		w.Written = w.Segment
		w.err = w.expire(ctx)
	}
	if w.err == nil && (w.size >= segmentBytes || time.Since(w.begun) >= w.cfg.Keep/segmentShare) {
		w.err, w.file = w.file.Close(), nil
	}
	return w.err
}

// expire removes the oldest segments, as far as their last line is older than keep, and the empty ones that failed
// attempts have left. It spares the newest one with a line, and the last one, at which readers may wait.
func (w *writer) expire(ctx context.Context) error {
	numbers, err := feed.Segments(w.root.FS(ctx))
	if err != nil {
		return err
	}
	older, _ := slices.BinarySearch(numbers, w.Written)
	later, _ := slices.BinarySearch(numbers, w.Written+1)
	return errors.Join(
		w.removeWhile(ctx, numbers[:older], func(f fs.FileInfo) bool { return time.Since(f.ModTime()) >= w.cfg.Keep }),
		w.removeWhile(ctx, numbers[later:max(later, len(numbers)-1)], func(f fs.FileInfo) bool { return f.Size() == 0 }))
}

// removeWhile bypasses the trash, which would keep the space for longer than Config.Keep.
func (w *writer) removeWhile(ctx context.Context, numbers []uint64, due func(fs.FileInfo) bool) error {
	for _, number := range numbers {
		info, err := w.root.Stat(ctx, feed.SegmentName(number))
		if err != nil || !due(info) {
			return err
		}
		if _, err := w.client.SetAttr(ctx, attrOf(info).Ino, wire.SetAttr{Valid: wire.SetTrash}); err != nil {
			return fmt.Errorf("set the trash time of %s: %w", info.Name(), err)
		}
		if err := w.root.Remove(ctx, info.Name()); err != nil {
			return err
		}
	}
	return nil
}
