package transfer

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"maps"
	"math"
	"runtime/debug"
	"slices"
	"time"

	"github.com/varvefs/varve/internal/data/delta"
	"github.com/varvefs/varve/internal/moosefs/manifest"
	"github.com/varvefs/varve/internal/moosefs/metadata"
	"github.com/varvefs/varve/internal/moosefs/refresh"
	"github.com/varvefs/varve/internal/moosefs/source"
)

// The master writes its changelog in the background, and a metalogger a little later.
var shortPatience, longPatience = time.Second, 10 * time.Second

const (
	blindSeconds = 60  // see manifest.Writes
	skewSeconds  = 600 // between the clocks of this host and the master
	walks        = 4   // of one pass, at most
	sampleSize   = 64
	unloadEvery  = 64 // lookups, each of which may map a huge page while the tree needs the memory
)

// watcher gathers manifest.Writes.
type watcher struct {
	base    *pass
	lookups int // in the base
	next    uint64
	gap     bool
	setBack bool   // the last line of the base is another one now
	from    uint32 // the time of the first line behind the last gap
	chunks  map[metadata.ChunkID]bool
	files   map[metadata.Ino]bool
}

func (w *watcher) see(l metadata.Line) {
	if l.Version < w.base.Version {
		w.setBack = w.base.Replayed && l.Time != w.base.Time
		return
	}
	if l.Version != w.next || !l.Known() {
		w.gap, w.from = true, l.Time
	}
	w.next = l.Version + 1
	if id := l.Overwritten(); id != 0 && id <= w.base.Highest {
		w.chunks[id] = true
	}
	if i, found := w.base.Find(l.Edited()); found {
		e := w.base.Entry(i)
		if e.Small() || l.Repairs() {
			w.files[e.Ino] = true
		}
		if l.Appends() && l.Version < w.base.until { // see mountCache; other files may share what was read
			for index := range e.Chunks() {
				w.chunks[e.Chunk(index)] = true
			}
		}
		if w.lookups++; w.lookups%unloadEvery == 0 {
			w.base.unload()
		}
	}
}

func (w *watcher) writes(t *metadata.Tree) manifest.Writes {
	if w.next != t.Version {
		w.gap, w.from = true, t.Time
	}
	return manifest.Writes{
		Chunks: slices.Sorted(maps.Keys(w.chunks)), Files: slices.Sorted(maps.Keys(w.files)),
		Gap: w.gap, Blind: w.gap && w.from+blindSeconds > t.Time,
	}
}

func (im *Import) errBehind(has, needs uint64, what string) error {
	return fmt.Errorf("the metadata in %s ends at version %d, but %s is at %d; name the directory of the master or of a "+
		"metalogger that runs, or copy it again", im.Metadata, has, what, needs)
}

func (im *Import) errOtherCluster(why string) error {
	return fmt.Errorf("the metadata in %s is of another cluster than the mount, or far too old: %s; check --metadata and --from",
		im.Metadata, why)
}

// view is MooseFS as a pass finds it.
type view struct {
	*metadata.Tree
	top    metadata.Ino
	writes manifest.Writes
	cache  *mountCache
}

// look returns a tree that is not older than any byte of the copy. So a chunk that has not changed in it is right there.
func (im *Import) look(ctx context.Context, depth refresh.Depth, current bool) (v view, err error) {
	w := watcher{base: im.base, next: im.base.Version, chunks: map[metadata.ChunkID]bool{}, files: map[metadata.Ino]bool{}}
	if im.base.Len() == 0 {
		w.next = math.MaxUint64
	}
	session, err := im.Source.Session()
	if err != nil {
		return v, err
	}
	v.cache = newMountCache(session, im.base)
	r := refresh.Refresher{Master: im.Source, Depth: depth, Base: im.base.Manifest, Unload: im.base.unload}
	tree, log, exact, err := im.load(ctx, &w, v.cache, &r, current)
	if err != nil {
		return v, err
	}
	v.Tree = tree
	if v.top, err = im.Source.Top(tree); err == nil && v.top == 0 {
		err = im.errOtherCluster(fmt.Sprintf("it has no directory %q", im.Source.Path()))
	}
	if err == nil {
		err = im.checkSameSource(newID(tree.Cluster, v.top), tree.Cluster)
	}
	if err == nil {
		err = im.walk(ctx, &r, log, v)
	}
	if err == nil && !exact && (r.Contradicted > r.Agreed || im.behind && im.base.Len() == 0 && r.Agreed == 0 && r.Tried > 0) {
		err = im.errOtherCluster(fmt.Sprintf("of %d inodes that were tried, %d have the same ctime", r.Tried, r.Agreed))
	}
	if err == nil {
		err = v.cache.check(tree)
	}
	if im.base.Len() > 0 {
		v.writes = w.writes(tree)
	}
	// The changelog of an idle master does not show that the lock of a dead writer has expired.
	maps.DeleteFunc(tree.Locked, func(_ metadata.ChunkID, until uint32) bool { return int64(until)+skewSeconds < time.Now().Unix() })
	return v, err
}

// walk follows the users for a few rounds, each shorter than the last. A directory that they move in the very last one
// may be missing, and is then copied again by the next pass.
func (im *Import) walk(ctx context.Context, r *refresh.Refresher, log *source.Log, v view) error {
	im.do("asking MooseFS's master")
	for n := 1; ; n++ {
		err := r.Walk(ctx, v.Tree, v.top)
		if errors.Is(err, refresh.ErrGone) {
			return fmt.Errorf("%q has been removed in MooseFS; check --from", im.Source.Path())
		}
		if im.prepared = time.Now(); err != nil || im.behind || n == walks {
			return err
		}
		live, err := im.Source.Version(ctx)
		if err == nil {
			err = log.Await(ctx, live, shortPatience)
		}
		if err != nil || !r.Marked() {
			return err
		}
	}
}

// load reads the image and its lines. exact says that they end at the very version of the master.
func (im *Import) load(ctx context.Context, w *watcher, cache *mountCache, r *refresh.Refresher,
	current bool) (_ *metadata.Tree, _ *source.Log, exact bool, err error) {
	live, err := im.Source.Version(ctx)
	if err == nil {
		err = r.AskClasses(ctx)
	}
	if err != nil {
		return nil, nil, false, err
	}
	sinceImage := func(t *metadata.Tree, l metadata.Line) { cache.see(l); r.See(t, l) }
	sinceBase := func(l metadata.Line) { cache.see(l); w.see(l) }
	tree, log, err := im.Metadata.Load(ctx, sinceImage, w.next-1, sinceBase)
	if earlier := cmp.Or(im.next, im.base); err == nil && earlier.Len() > 0 && tree.Cluster != earlier.Cluster {
		err = fmt.Errorf("the metadata in %s is of cluster %016X, but the earlier passes were of %016X; check --metadata",
			im.Metadata, tree.Cluster, earlier.Cluster)
	}
	if err == nil && log.Version() < live {
		patience := shortPatience
		if current {
			patience = longPatience
		}
		err = log.Await(ctx, live, patience)
	}
	overtaken := err == nil && tree.Version > live
	if overtaken {
		live, err = im.Source.Version(ctx)
	}
	switch im.behind = err == nil && tree.Version < live && !overtaken; {
	case err != nil:
	case tree.Version > live:
		err = im.errOtherCluster(fmt.Sprintf("it has version %d, and the mount's master only %d", tree.Version, live))
	case live < im.base.until || w.setBack:
		err = fmt.Errorf("the mount's master lacks changes that the last pass has seen; check --from. If MooseFS was set "+
			"back, remove %s and copy everything again with --anew", im.State)
	case tree.Version < im.base.until:
		err = im.errBehind(tree.Version, im.base.until, "what the last pass has read")
	case im.behind && current:
		err = im.errBehind(tree.Version, live, "the master")
	}
	return tree, log, !overtaken && !im.behind, err
}

// prepare makes im.next, in place of any other. inspect gets the tree, which is freed before the manifest is mapped.
func (im *Import) prepare(ctx context.Context, depth refresh.Depth, current bool, inspect func(view)) error {
	id, err := im.store(ctx, depth, current, inspect)
	debug.FreeOSMemory()
	var next *pass
	if err == nil {
		next, err = im.state.open(id)
	}
	if err == nil {
		err = im.checkMount(next)
	}
	if err == nil {
		err = im.checkHidden(next)
	}
	if err != nil {
		next.close()
		im.state.remove(id)
		return cmp.Or(context.Cause(ctx), err)
	}
	im.next.close()
	im.next, im.start = next, delta.Position{Delta: id}
	return nil
}

// sourceBytes of the UUID of a pass stand for the cluster and the directory, so that the mirror itself remembers them.
const sourceBytes = 4

func newID(cluster uint64, top metadata.Ino) (id delta.UUID) {
	binary.BigEndian.PutUint32(id[:], crc32.ChecksumIEEE(fmt.Append(nil, cluster, top)))
	rand.Read(id[sourceBytes:])
	return id
}

func (im *Import) checkSameSource(id delta.UUID, cluster uint64) error {
	earlier := cmp.Or(cmp.Or(im.next, im.base).Snap.UUID, im.newest, id)
	if !bytes.Equal(earlier[:sourceBytes], id[:sourceBytes]) {
		return fmt.Errorf("the earlier passes were of another directory than %q of cluster %016X; check --from and --metadata, "+
			"or begin again after 'varve import cancel'", im.Source.Path(), cluster)
	}
	return nil
}

// store returns the UUID of the new pass, also with an error if there may be files of it.
func (im *Import) store(ctx context.Context, depth refresh.Depth, current bool, inspect func(view)) (id delta.UUID, err error) {
	im.do("reading the metadata")
	defer debug.SetGCPercent(debug.SetGCPercent(20)) // a tree has few pointers, so collections are cheap
	im.base.unload()
	v, err := im.look(ctx, depth, current)
	if im.base.unload(); err != nil {
		return id, err
	}
	inspect(v)
	im.do("storing the manifest")
	id, asOf := newID(v.Cluster, v.top), time.Unix(int64(v.Time), 0)
	h := manifest.Header{
		Snap:   delta.Snap{UUID: id, Name: snapPrefix + asOf.UTC().Format("20060102-150405"), Time: asOf.UnixNano()},
		Writes: v.writes, Asked: true, Tracked: im.base.proven() && !v.writes.Gap,
		Session: v.cache.session, Uncompared: im.base.stillUncompared(), Clients: v.Hosts(im.base.Clients),
	}
	for session := range v.Sessions {
		h.LastSession = max(h.LastSession, session)
	}
	return id, im.state.create(id, func(w io.Writer) error { return manifest.Write(interruptible{ctx, w}, v.Tree, v.top, h) })
}

// checkHidden refuses a pass with bytes that the mount cannot read.
func (im *Import) checkHidden(p *pass) error {
	for i := manifest.Index(1); i < p.Len() && p.Entry(i).Parent == 0; i++ {
		if e := p.Entry(i); (e.Kind == metadata.Dir || e.Size > 0) && im.Source.Hides(string(e.Name)) {
			return fmt.Errorf("the mount shows a file of its own in place of %q; mount a directory above %q, and name this "+
				"one there with --from, or rename it", e.Name, im.Source.Path())
		}
	}
	return nil
}

// interruptible is a writer that ends with its context.
type interruptible struct {
	ctx context.Context
	io.Writer
}

func (w interruptible) Write(b []byte) (int, error) {
	if w.ctx.Err() != nil {
		return 0, context.Cause(w.ctx)
	}
	return w.Writer.Write(b)
}

// checkMount compares some entries with the mount, which does not tell the ID of its cluster. One that differs proves
// nothing if it has changed since the manifest.
func (im *Import) checkMount(p *pass) error {
	var agree, contradict, tried int
	for i := uint64(0); i < uint64(p.Len()); i += uint64(p.Len())/sampleSize + 1 {
		e := p.Entry(manifest.Index(i))
		ino, ctime, err := im.Source.Stat(p.Path(manifest.Index(i)))
		switch tried++; {
		case err != nil:
		case ctime == e.Ctime && (i == 0 || ino == e.Ino):
			agree++
		case ctime+blindSeconds < p.Time:
			contradict++
		}
	}
	if agree <= contradict {
		return im.errOtherCluster(fmt.Sprintf("of %d names that were tried, %d have the same inode and ctime", tried, agree))
	}
	return nil
}
