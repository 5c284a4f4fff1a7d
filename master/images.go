package master

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"path/filepath"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/internal/daemon/checks"
	"github.com/varvefs/varve/master/image"
	"github.com/varvefs/varve/master/journal"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/owner"
	"github.com/varvefs/varve/status"
)

// images is what the loop knows of the images on disk. An image is written by a
// goroutine of its own from a frozen view, while the loop goes on.
type images struct {
	dir    string
	last   image.File
	at     time.Time // when the last one was begun
	index  uint64    // log entries when it was begun
	pause  time.Time // none is begun before: the last one could not be written
	active bool
	asked  []func(image.File, error) // who wants to know of the next one
	writer sync.WaitGroup            // reads a view of the state
	hurry  chan struct{}             // closed when the master stops: nobody is served any more
}

// imageRest is how many times as long as it works the writer of an image rests: the
// loop, whose callers wait, has the processors and the disk for most of the time. An
// image of ten million files takes ten seconds then instead of three, once in as many bytes
// of changelog as it has itself.
const imageRest = 2

// restImage is for image.Save. A master that is nearly full does not rest: each page that changes meanwhile is copied.
func (l *loop) restImage(worked time.Duration) {
	if l.published.pressed.Load() {
		return
	}
	t := time.NewTimer(imageRest * worked)
	defer t.Stop()
	select {
	case <-t.C:
	case <-l.images.hurry:
	}
}

// openState reads the newest image, or makes the first one for an empty
// directory. The changelog goes on behind it.
func openState(dir string, now time.Time, log *slog.Logger) (*state.State, image.Meta, image.File, error) {
	if err := owner.MkdirAll(dir, 0o750); err != nil {
		return nil, image.Meta{}, image.File{}, err
	}
	st, meta, file, err := image.Load(dir, log)
	if !errors.Is(err, fs.ErrNotExist) {
		return st, meta, file, err
	}
	if logs, _ := filepath.Glob(filepath.Join(dir, "log", "*")); len(logs) > 0 {
		return nil, meta, file, fmt.Errorf("there is a changelog in %s, but no image in %s that it belongs to; "+
			"put an image.* back", filepath.Join(dir, "log"), dir)
	}
	return firstImage(dir, now)
}

// firstImage makes the image that is before the first entry of every changelog: it
// is the same with every master, and the first entries make a cluster of it.
func firstImage(dir string, now time.Time) (*state.State, image.Meta, image.File, error) {
	st := state.New(0)
	meta := image.Meta{Time: now.UnixNano()}
	view := st.Freeze()
	defer view.Release()
	file, err := image.Save(dir, view, meta, 1, nil)
	return st, meta, file, err
}

// logShare is how much of its disk the changelog may fill, with what joins older images:
// one part in so many, and twice that where a leader waits for a standby's image.
const logShare = 16

// logLimit is how long the changelog may grow before an image is due: so long that a start
// reads it as quickly as a large image, and that it does not fill a small disk.
func (im *images) logLimit(cfg *Config) uint64 {
	limit := max(cfg.ImageBytes, uint64(im.last.Size))
	var fs unix.Statfs_t
	if unix.Statfs(im.dir, &fs) == nil {
		share := fs.Blocks * uint64(fs.Bsize) / logShare / uint64(cfg.ImagesKept+1)
		limit = min(limit, max(share, cfg.ImageBytes/16))
	}
	return limit
}

// imageRetry is how long after a failure the next image is begun.
const imageRetry = 30 * time.Second

// imageTick begins an image when one is due.
func (l *loop) imageTick() {
	entries := l.index - l.images.index
	if len(l.images.asked) > 0 {
		l.saveImage(nil)
	}
	if entries == 0 || l.images.active || l.now.Before(l.images.pause) {
		return
	}
	// A leader leaves it to a standby, which has nobody waiting, unless none does it.
	patience := 1
	if l.helm.Leading() && l.net != nil {
		patience = 2
	}
	if entries >= uint64(patience)*l.cfg.ImageEntries || l.now.Sub(l.images.at) >= time.Duration(patience)*l.cfg.ImageEvery ||
		l.log.Behind(l.images.index) >= uint64(patience)*l.images.logLimit(&l.cfg) {
		l.saveImage(nil)
	}
}

// saveImage begins to write an image of this moment; done (may be nil) is told
// on the loop. While one is being written, done waits for the one after it.
func (l *loop) saveImage(done func(image.File, error)) {
	im := l.images
	if done != nil {
		im.asked = append(im.asked, done)
	}
	if _, copying := l.st.Copying(); im.active || copying { // imageTick comes back to those who have asked
		return
	}
	asked := im.asked
	im.asked = nil
	im.active, im.at, im.index = true, l.now, l.index
	view := l.st.Freeze()
	meta := image.Meta{Index: l.index, Term: l.term, Time: l.now.UnixNano(), Digest: l.published.digests.Last().Entries}
	cfg, in, log, met := l.cfg, l.in, l.log, l.met
	im.writer.Add(1)
	l.exit.background.Go(func() {
		begun := time.Now()
		file, err := writeImage(cfg, view, meta, log, l.restImage)
		im.writer.Done()
		met.imageSeconds.UpdateDuration(begun)
		in.post(func(l *loop) { l.imageSaved(file, err, time.Since(begun), asked) })
	})
}

// writeImage saves a view and then lets go of the log entries that it holds.
func writeImage(cfg Config, view *state.View, meta image.Meta, log *journal.Log, rest func(time.Duration)) (image.File, error) {
	defer view.Release()
	file, err := image.Save(cfg.Dir, view, meta, cfg.ImagesKept, rest)
	if errors.Is(err, syscall.ENOSPC) {
		// Older images, and the log that joins them, are worth less than the next change.
		if err = errors.Join(image.Prune(cfg.Dir, 1, 0), compact(cfg.Dir, log)); err == nil {
			file, err = image.Save(cfg.Dir, view, meta, 1, rest)
		}
	}
	if err != nil {
		return file, err
	}
	return file, compact(cfg.Dir, log)
}

// compact lets go of the log entries that all images hold. The log must still join the
// oldest of them, should the newer ones turn out to be damaged.
func compact(dir string, log *journal.Log) error {
	all, err := image.List(dir)
	if err != nil || len(all) == 0 {
		return err
	}
	return log.Compact(all[len(all)-1].Index)
}

// imageSaved takes note of a new image.
func (l *loop) imageSaved(file image.File, err error, took time.Duration, asked []func(image.File, error)) {
	l.images.active = false
	l.published.checks.Report(checks.Image, err)
	if err != nil {
		l.slog.Error("no image of the tree could be written; the changelog grows until one can", "err", err)
		l.images.index, l.images.pause = l.images.last.Index, l.now.Add(imageRetry)
	} else {
		l.images.last = file
		l.slog.Info("image written", "file", file.Path, "index", file.Index, "bytes", file.Size, "took", took.Round(time.Millisecond))
	}
	for _, done := range asked {
		done(file, err)
	}
	if len(l.images.asked) > 0 {
		l.saveImage(nil)
	}
}

// finalImage writes an image at a clean stop, so that the next start is quick.
func (l *loop) finalImage() {
	if _, copying := l.st.Copying(); l.index == l.images.last.Index || l.exit.err != nil || copying {
		return
	}
	view := l.st.Freeze()
	meta := image.Meta{Index: l.index, Term: l.term, Time: time.Now().UnixNano(), Digest: l.published.digests.Last().Entries}
	if _, err := writeImage(l.cfg, view, meta, l.log, nil); err != nil && status.CodeOf(err) != status.Closed {
		l.slog.Error("no image could be written at the end; the changelog has everything", "err", err)
	}
}
