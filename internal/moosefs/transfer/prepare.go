package transfer

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"io"
	"maps"
	"math"
	"runtime/debug"
	"slices"
	"time"

	"github.com/varvefs/varve/internal/delta"
	"github.com/varvefs/varve/internal/moosefs/manifest"
	"github.com/varvefs/varve/internal/moosefs/metadata"
)

// The master writes its changelog in the background, and a metalogger a little later.
var shortPatience, longPatience = time.Second, 10 * time.Second

const (
	blindSeconds = 60 // see manifest.Writes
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
	if l.Version != w.next {
		w.gap, w.from = true, l.Time
	}
	w.next = l.Version + 1
	if id := l.Overwritten(); id != 0 && id <= w.base.Highest {
		w.chunks[id] = true
	}
	if i, found := w.base.Find(l.Edited()); found {
		if e := w.base.Entry(i); e.Small() || l.Repairs() {
			w.files[e.Ino] = true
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

// load returns a tree that is not older than any byte of the copy. So a chunk that has not changed in it is right there.
func (im *Import) load(ctx context.Context, current bool) (*metadata.Tree, manifest.Writes, error) {
	w := watcher{base: im.base, next: im.base.Version, chunks: map[metadata.ChunkID]bool{}, files: map[metadata.Ino]bool{}}
	first := im.base.Len() == 0
	if first {
		w.next = math.MaxUint64
	}
	live, err := im.Source.Version(ctx)
	if err != nil {
		return nil, manifest.Writes{}, err
	}
	tree, log, err := im.Metadata.Load(ctx, w.next-1, w.see)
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
	case !first:
		return tree, w.writes(tree), nil
	}
	return tree, manifest.Writes{}, err
}

// prepare makes im.next, in place of any other. inspect gets the tree, which is freed before the manifest is mapped.
func (im *Import) prepare(ctx context.Context, current bool, inspect func(*metadata.Tree)) error {
	id, err := im.store(ctx, current, inspect)
	debug.FreeOSMemory()
	var next *pass
	if err == nil {
		next, err = im.state.open(id)
	}
	if err == nil {
		err = im.checkMount(next)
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

// store returns the UUID of the new pass, also with an error if there may be files of it.
func (im *Import) store(ctx context.Context, current bool, inspect func(*metadata.Tree)) (id delta.UUID, err error) {
	im.do("reading the metadata")
	defer debug.SetGCPercent(debug.SetGCPercent(20)) // a tree has few pointers, so collections are cheap
	im.base.unload()
	tree, writes, err := im.load(ctx, current)
	if im.base.unload(); err != nil {
		return id, err
	}
	im.prepared = time.Now()
	top := tree.Resolve(im.Source.Path())
	if tree.Attr(top).Kind != metadata.Dir {
		return id, im.errOtherCluster(fmt.Sprintf("it has no directory %q", im.Source.Path()))
	}
	id = newID(tree.Cluster, top)
	earlier := cmp.Or(cmp.Or(im.next, im.base).Snap.UUID, im.newest, id)
	if !bytes.Equal(earlier[:sourceBytes], id[:sourceBytes]) {
		return id, fmt.Errorf("the earlier passes were of another directory than %q of cluster %016X; check --from and --metadata, "+
			"or import into a new directory", im.Source.Path(), tree.Cluster)
	}
	inspect(tree)
	im.do("storing the manifest")
	asOf := time.Unix(int64(tree.Time), 0)
	h := manifest.Header{Writes: writes, Snap: delta.Snap{UUID: id, Name: SnapPrefix + asOf.UTC().Format("20060102-150405"), Time: asOf.UnixNano()}}
	return id, im.state.create(id, func(w io.Writer) error { return manifest.Write(interruptible{ctx, w}, tree, top, h) })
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
