package chunkd

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/engine"
	"github.com/varvefs/varve/internal/chunkd/replica"
	"github.com/varvefs/varve/internal/daemon/checks"
	"github.com/varvefs/varve/segment"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// disk is one directory, or block device, with its store.
type disk struct {
	path       string
	log        *slog.Logger
	dir        os.FileInfo // the directory or device as it was opened
	id         uint64
	label      label
	marked     bool // a * stood before it when it was examined
	readOnly   bool // see readonly.go
	backend    string
	eng        engine.Disk
	medium     engine.Medium
	store      *segment.Store // nil: it stands in the place of a disk that is not open
	reads      lane
	writes     lane // large ones, on a hard disk
	small      smallReads
	copyReads  lane // for other servers' copies
	syncs      lane
	notes      notes
	timing     diskProbe
	admission  admission
	unreadable unreadable
	origins    atomic.Int64       // about so many of its chunks are origins
	audits     chan chan struct{} // see awaitAudit
	finalizing sync.RWMutex       // keeps Auditor.Finalize and replica.ShowDoubts apart

	// Of a disk that does not serve: see hold.
	held   atomic.Pointer[disk]
	onHold func() // may be nil

	awaits *logWait // not nil: it is only a view of a disk that waits for its log

	owner  owner
	checks checks.Set

	bad      atomic.Uint64 // damaged chunks found since start
	failure  atomic.Pointer[string]
	failedAt atomic.Int64           // ns since 1970
	refused  atomic.Pointer[string] // why it was not taken back, last
	gone     atomic.Bool            // its directory is not there, or could not be opened: it may come back
	unlisted atomic.Bool            // it has arrived, and the news for the masters lacks its chunks
	unclean  atomic.Bool            // its store has closed without making durable what it had accepted
	retry    retry
	once     sync.Once
	reported sync.Once // its chunks, as lost
	closed   sync.Once
}

// owner is told what happens to a disk. lost runs once.
type owner interface {
	lost(*disk)
	damaged(*disk, damageKind, ...chunk.ID)
}

// standIn is what is in the place of a disk that is not open, and why it is not. id is 0 if no disk is known there.
func (s *Server) standIn(dir string, id uint64, why error) *disk {
	d := &disk{path: dir, log: s.log, owner: s, id: id}
	d.markFailed(why)
	d.gone.Store(true)
	if why == errBeingOpened {
		d.failedAt.Store(0)
	}
	return d
}

// errBeingOpened is why a disk does not serve that has nothing wrong with it.
var errBeingOpened = errors.New("it is being opened")

// opening tells whether d stands in for a disk that is being opened.
func (d *disk) opening() bool {
	why := d.failure.Load()
	return why != nil && *why == errBeingOpened.Error()
}

// ok tells whether the disk serves.
func (d *disk) ok() bool { return d.failure.Load() == nil }

// check looks at an error of the store: a disk that has failed is taken out of
// service. It returns err.
func (d *disk) check(err error) error {
	if status.CodeOf(err) == status.DiskFailed {
		d.fail(err)
	}
	return err
}

func (d *disk) markFailed(err error) {
	text := err.Error()
	if d.failure.CompareAndSwap(nil, &text) {
		d.failedAt.Store(time.Now().UnixNano())
	}
}

// fail takes the disk out of service: from now on its chunks are not found.
func (d *disk) fail(err error) {
	d.once.Do(func() {
		err = d.withRemedy(err)
		d.markFailed(err)
		d.log.Error("disk has failed, its chunks are lost to this server", "dir", d.path, "err", err)
		go d.reportLost()
	})
}

// reportLost returns when the owner has been told that the disk's chunks are lost.
func (d *disk) reportLost() { d.reported.Do(func() { d.owner.lost(d) }) }

// copies yields what the disk has, failed or not.
func (d *disk) copies(yield func(wire.Copy) bool) {
	if d.store == nil {
		return
	}
	origins, all := int64(0), true
	d.store.Chunks(func(id chunk.ID, info segment.Info) bool {
		switch {
		case replica.IsOrigin(id):
			origins++
		case replica.IsNote(id):
			d.met(id)
		default:
			all = yield(replica.Info(info).Copy(id, d.id))
		}
		return all
	})
	if all {
		d.origins.Store(origins)
	}
}

// chunks lists the numbers of those copies.
func (d *disk) chunks() (ids []chunk.ID) {
	for k := range d.copies {
		ids = append(ids, k.Chunk)
	}
	return ids
}

// setCluster notes which cluster the disk belongs to.
func (d *disk) setCluster(name string) error {
	if name == "" || d.store.Identity().Cluster == name {
		return nil
	}
	if err := d.store.SetCluster(name); err != nil {
		return fmt.Errorf("disk %s: %w", d.path, d.check(err))
	}
	return nil
}

// probe notices a directory that was removed, unmounted or mounted over: open
// descriptors would go on working, and nothing would be there after a restart.
func (d *disk) probe() {
	now, err := os.Stat(d.path)
	leave := func(why error) {
		d.gone.Store(true)
		d.fail(why)
	}
	switch {
	case err != nil:
		leave(fmt.Errorf("it cannot be reached any more: %w", err))
	case !os.SameFile(now, d.dir):
		leave(errors.New("something else is in the place of what was opened"))
	case now.IsDir():
		if _, err := os.Stat(filepath.Join(d.path, segment.SuperblockName)); errors.Is(err, fs.ErrNotExist) {
			why := errors.New("the files in the directory are gone")
			leave(why)
			d.store.Abandon(why) // else it would make others where a new disk is to be
		}
	}
}

// state is what the master and the status page are told.
func (d *disk) state() wire.Disk {
	w := wire.Disk{Path: d.path, ID: d.id, Backend: d.backend, Damaged: d.bad.Load(), ReadOnly: d.readOnly}
	r := d.admission.get()
	w.Labels, w.Marked, w.Pinned, w.Draining = r.labels.String(), r.drain, r.pinned, d.admission.closed()
	if why := d.failure.Load(); why != nil {
		text := *why
		if refused := d.refused.Load(); refused != nil && *refused != text {
			text += "; what is there now is not taken: " + *refused
		}
		w.Failed, w.Error = true, text[:min(len(text), 1024)]
		w.Opening = text == errBeingOpened.Error()
		if view := d.held.Load(); view != nil && view.awaits != nil {
			w.ID, w.Awaits, w.Error = view.id, view.awaits.log, view.awaits.describe()
		}
		return w
	}
	if d.unlisted.Load() {
		w.Failed, w.Opening, w.Error = true, true, errBeingOpened.Error()
		return w
	}
	sp := d.store.Space()
	w.Total, w.Used, w.Free, w.Chunks = sp.Total, sp.Used, sp.Free, sp.Chunks-min(sp.Chunks, uint64(int64(d.notes.count())+max(0, d.origins.Load())))
	if why, short := d.store.Short(); short {
		w.Error = "its file system or volume has no space left, not even for what was reserved; make room there, or delete its snapshots (" + why + ")"
	}
	if why, slow := d.slow(); slow {
		w.Slow, w.Error = true, why
	}
	cleaning := d.store.Cleaning()
	w.Amplification, w.Held = uint32(min(100*cleaning.Amplification, 1e9)), cleaning.Holding
	sc := d.store.Scrubbed()
	w.Scrub = wire.Scrub{Passes: sc.Passes, Done: sc.Segment, All: sc.Segments, Found: sc.Found, Behind: int64(sc.Behind)}
	if !sc.Finished.IsZero() {
		w.Scrub.Finished = sc.Finished.UnixNano()
	}
	return w
}

// watch reads what the store has to announce, until it is closed.
func (d *disk) watch() {
	for e := range d.store.Events() {
		switch e.Kind {
		case segment.Damaged:
			d.log.Error("stored bytes are damaged", "dir", d.path, "chunk", e.Chunk, "err", e.Err)
			kind := lostWrites
			if e.Blocks || replica.IsNote(e.Chunk) {
				kind = badBlocks
			}
			// Else it was a duplicate, or is removed. The origin of a replica is kept elsewhere, too.
			if _, ok := d.store.Stat(e.Chunk); ok && !replica.IsOrigin(e.Chunk) {
				d.owner.damaged(d, kind, e.Chunk&^replica.NoteBit)
			}
		case segment.Lost:
			// Any chunk of this disk may lack its last change, and nothing else would
			// tell: all its copies are doubtful until they are replaced.
			ids := d.chunks()
			d.log.Error("a part of the log is unreadable, all copies on this disk are doubtful", "dir", d.path, "copies", len(ids), "err", e.Err)
			d.owner.damaged(d, lostWrites, ids...)
		case segment.Failed:
			d.fail(e.Err)
		}
	}
}

func (d *disk) close() error {
	var err error
	d.closed.Do(func() {
		if d.store != nil {
			err = d.store.Close()
			d.unclean.Store(err != nil)
		}
		if d.eng != nil {
			err = errors.Join(err, d.eng.Close())
		}
		switch {
		case err == nil:
		case d.ok():
			err = fmt.Errorf("disk %s: %w", d.path, err)
		default: // what was to be said of it has been said
			d.log.Info("failed disk closed", "dir", d.path, "err", err)
			err = nil
		}
	})
	return err
}
