package search

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/admin"
	"github.com/varvefs/varve/cmd/varve/internal/output"
	"github.com/varvefs/varve/cmd/varve/internal/target"
	"github.com/varvefs/varve/fuse"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

var errInterrupted = errors.New("interrupted")

// job is one search, or one removal, below a path.
type job struct {
	path    string // as it was given
	args    wire.FindArgs
	format  format
	deletes bool
	xdev    bool // a mount point is no failure
	older   bool // a test requires a least age
	expires bool // it is a line of the expiry's file
}

// tally is what a job has done so far.
type tally struct {
	seen                    atomic.Uint64 // the progress line reads it
	removed, spared, failed uint64
	began                   int64
	topGone                 bool
	cut                     bool // a part may have been carried out without an answer
}

// run carries the job out. It reports the paths that fail as it meets them.
func (j *job) run(ctx context.Context) error {
	if j.deletes {
		signal.Ignore(syscall.SIGPIPE) // it is to say how to undo, also when the reader of --print has gone
	}
	var t tally
	err := j.search(ctx, &t)
	t.cut = err != nil && t.began != 0
	switch {
	case err != nil && ctx.Err() != nil && j.deletes:
		err = fmt.Errorf("%w; the same command goes on with the rest", errInterrupted)
	case err != nil && ctx.Err() != nil:
		err = errInterrupted
	case strings.HasPrefix(status.DetailOf(err), "question ") && errors.Is(err, status.Unsupported):
		err = errors.New("the mount is of an earlier version, which cannot search a tree; run 'varve mount --reload' on it")
	case errors.Is(err, status.Unsupported):
		err = errors.New(status.DetailOf(err))
	case err != nil:
		err = target.EndWithRemedy(target.Reason(err, j.path))
	case t.spared > 0:
		err = fmt.Errorf("%s would not be kept in the trash, whose time is 0 there; to remove them add --allow-permanent", names(t.spared))
	case t.failed > 0 && j.deletes:
		err = fmt.Errorf("%s could not be searched or removed", names(t.failed))
	case t.failed > 0:
		err = fmt.Errorf("%s could not be searched", names(t.failed))
	}
	if j.deletes && (err == nil || t.removed > 0 || t.cut) {
		j.summarise(&t)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", output.Printable(j.path), err)
	}
	return nil
}

func (j *job) search(ctx context.Context, t *tally) error {
	if strings.HasPrefix(j.path, "varve:") {
		return errors.New("this command works only through a mount; give a path below one")
	}
	tree, err := target.Await(ctx, func(ctx context.Context) (*admin.Tree, error) { return admin.OpenTree(ctx, j.path) })
	if err != nil {
		return err
	}
	defer tree.Close()
	if j.expires && tree.Real != filepath.Clean(j.path) { // a user could point the link at the files of others
		return fmt.Errorf("a symbolic link leads to %s; name the directory itself", output.Printable(tree.Real))
	}
	if j.expires && !tree.IsDir {
		return errors.New("it is a symbolic link or a file; name the directory itself")
	}
	args := j.args
	args.Name, args.Paths, args.Attrs = filepath.Base(j.path), j.format != silent, j.format == jsonLines
	if args.Mounts, err = mountsBelow(tree.Real); err != nil {
		return err
	}
	search, doing := tree.Find, "searching"
	if j.deletes {
		search, doing = tree.Delete, "removing"
	}
	if output.IsTerminal(os.Stderr) && (j.format == silent || isFile(os.Stdout)) {
		whole := tree.Count(ctx)
		defer output.Progress(doing, func() (uint64, uint64) { return t.seen.Load(), whole })()
	}
	out := newPrinter(j.format, j.path)
	return search(ctx, args, func(r *wire.FindReply) error {
		j.count(t, r)
		return out.print(r)
	})
}

// isFile reports whether what is written to f stays off the terminal. Behind a pipe may be a pager.
func isFile(f *os.File) bool {
	st, err := f.Stat()
	return err == nil && st.Mode()&os.ModeNamedPipe == 0 && !output.IsTerminal(f)
}

// count enters one part of the answer, and removes the top if that is due.
func (j *job) count(t *tally, r *wire.FindReply) {
	t.seen.Add(r.Seen)
	t.removed, t.spared = t.removed+r.Removed, t.spared+r.Spared
	if t.began == 0 {
		t.began = r.Time
	}
	for _, f := range r.Failures {
		if !f.NotEmpty || !j.expires {
			j.fail(t, f.Path, f.Error)
		}
	}
	for _, path := range r.Mounts {
		if !j.xdev {
			j.fail(t, path, "it is a mount point, and was not entered")
		}
	}
	if !r.RemoveTop {
		return
	}
	if err := unix.Rmdir(j.path); err == nil {
		t.removed, t.topGone = t.removed+1, true
	} else {
		j.fail(t, "", err.Error())
		r.Found = r.Found[:max(len(r.Found)-1, 0)] // it is the last
	}
}

func (j *job) fail(t *tally, path, why string) {
	t.failed++
	if output.IsTerminal(os.Stderr) {
		fmt.Fprint(os.Stderr, "\r\x1b[K") // over the progress line
	}
	fmt.Fprintf(os.Stderr, "varve: %s: %s\n", output.Printable(join(j.path, path)), output.Escape(why))
}

// summarise says what was removed, and how it comes back.
func (j *job) summarise(t *tally) {
	line := fmt.Sprintf("%s: removed %s", output.Printable(j.path), names(t.removed))
	if t.cut {
		line += " or more"
	}
	if t.removed > 0 || t.cut {
		undo := "; to undo"
		if j.args.Permanent {
			undo = "; for those that the trash has kept"
		}
		since := "--since " + time.Unix(0, t.began).Format("2006-01-02T15:04:05.000Z07:00") + " "
		if t.topGone {
			since = ""
		}
		line += undo + ": varve trash restore " + since + quote(j.path)
	}
	if j.format == silent {
		if _, err := fmt.Println(line); err == nil { // Ctrl-C also ends the reader of a pipe
			return
		}
	}
	fmt.Fprintln(os.Stderr, line)
}

func names(n uint64) string {
	if n == 1 {
		return "1 name"
	}
	return fmt.Sprint(n, " names")
}

// mountsBelow describes the outermost mount points below a directory. The master knows only what they hide.
func mountsBelow(dir string) (list []wire.FindMount, _ error) {
	points, err := fuse.PointsBelow(dir)
	for _, point := range points {
		if slices.ContainsFunc(list, func(m wire.FindMount) bool { return strings.HasPrefix(point, m.Path+"/") }) {
			continue
		}
		m := wire.FindMount{Path: point, FindAttr: wire.FindAttr{Kind: inode.Dir}}
		const quietly = unix.AT_SYMLINK_NOFOLLOW | unix.AT_NO_AUTOMOUNT | unix.AT_STATX_DONT_SYNC
		var st unix.Statx_t
		if unix.Statx(unix.AT_FDCWD, filepath.Join(dir, point), quietly, unix.STATX_BASIC_STATS, &st) == nil {
			nanos := func(t unix.StatxTimestamp) int64 { return time.Unix(t.Sec, int64(t.Nsec)).UnixNano() }
			m.FindAttr = wire.FindAttr{
				Kind: inode.KindOf(uint32(st.Mode)), Mode: uint32(st.Mode) & 0o7777, Nlink: st.Nlink, Uid: st.Uid, Gid: st.Gid,
				Size: int64(st.Size), Atime: nanos(st.Atime), Mtime: nanos(st.Mtime), Ctime: nanos(st.Ctime),
			}
		}
		list = append(list, m)
	}
	return list, err
}
