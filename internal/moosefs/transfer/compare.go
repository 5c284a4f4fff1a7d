package transfer

import (
	"bytes"
	"context"
	"errors"
	"io"
	"os"
	"slices"
	"sync/atomic"
	"time"

	"github.com/varvefs/varve/client"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/data/delta/zip"
	"github.com/varvefs/varve/internal/moosefs/manifest"
	"github.com/varvefs/varve/internal/moosefs/metadata"
	"github.com/varvefs/varve/internal/moosefs/parallel"
	"github.com/varvefs/varve/internal/moosefs/refresh"
	"github.com/varvefs/varve/internal/moosefs/source"
)

// After so many chunks or bytes, and a whole file, a comparison stores how far it has come.
const (
	batchChunks = 4096
	batchBytes  = 32 << 30
)

// compareAnew makes a pass that asks for all inodes and compares that, or goes on with a comparison that has begun.
func (im *Import) compareAnew(ctx context.Context) error {
	for im.next != nil || im.base.compared == 0 {
		if res, err := im.pass(ctx, refresh.All, false); err != nil {
			return err
		} else if !res.Resumed {
			break
		}
	}
	return im.compare(ctx)
}

// comparison reads the chunks of the base on both sides, and notes those that differ as stale. The next pass copies them.
// One that MooseFS cannot read keeps its copy, which may be all that is left, and each later pass tries it again.
type comparison struct {
	*Import
	top   inode.Ino // in the newest snapshot
	pacer pacer
	began time.Time

	first     []manifest.Index // for each shared chunk: the entry that has it first
	equal     []atomic.Bool    // there
	differing atomic.Int64
}

// suspect is a chunk of an entry.
type suspect struct {
	entry   manifest.Index
	index   uint32
	id      metadata.ChunkID
	isFirst bool // of all places that share it
}

// newComparison must not be called while a pass is under way, whose records depend on the flaws of the base.
func (im *Import) newComparison(ctx context.Context) (*comparison, error) {
	m, err := im.target.Mirror(ctx)
	if err != nil {
		return nil, err
	}
	return &comparison{
		Import: im, top: im.Dir.Ino.In(m.Newest.ID), pacer: pacer{limit: im.Limit}, began: time.Now(),
		first: make([]manifest.Index, im.base.SharedLen()), equal: make([]atomic.Bool, im.base.SharedLen()),
	}, im.checkSession(im.base)
}

// compare goes through all chunks, from where an earlier command has stopped.
func (im *Import) compare(ctx context.Context) error {
	c, err := im.newComparison(ctx)
	if err != nil {
		return err
	}
	im.Comparing()
	im.do("comparing all data")
	base := im.base
	for i := base.compared; i < base.Len(); i++ {
		if e := base.Entry(i); e.Chunks() > 0 {
			im.total.Add(e.Size)
		}
	}
	for at := base.compared; at < base.Len(); {
		var batch []suspect
		for size := uint64(0); at < base.Len() && len(batch) < batchChunks && size < batchBytes; at++ {
			batch, size = c.appendSuspects(batch, at), size+base.Entry(at).Size
		}
		if err := c.checkAll(ctx, batch, comparedUntil, uint64(at)); err != nil {
			return err
		}
	}
	im.Compared(im.done.Load(), int(c.differing.Load()))
	return nil
}

// retry follows a pass, and returns the paths of the files that still have chunks which cannot be compared.
func (im *Import) retry(ctx context.Context) (paths []string, err error) {
	base := im.base
	if len(base.Uncompared) == 0 {
		return nil, nil
	}
	c, err := im.newComparison(ctx)
	if err != nil {
		return nil, err
	}
	im.do("comparing what MooseFS could not read")
	var batch, ofEntry []suspect
	for at := range base.Len() {
		ofEntry = c.appendSuspects(ofEntry[:0], at)
		for _, s := range ofEntry {
			if _, found := slices.BinarySearch(base.Uncompared, s.id); found {
				batch = append(batch, s)
				im.total.Add(uint64(manifest.Within(base.Entry(at).Size, s.index)))
			}
		}
	}
	if err := c.checkAll(ctx, batch, retried, 0); err != nil {
		return nil, err
	}
	for _, s := range batch {
		if base.uncompared[s.id] {
			paths = append(paths, base.pathOf(s.entry))
		}
	}
	slices.Sort(paths)
	return slices.Compact(paths), nil
}

// checkAll then notes the progress. It also makes the next pass wait for the lines of all writes that it has seen.
func (c *comparison) checkAll(ctx context.Context, batch []suspect, progress flaw, at uint64) error {
	err := parallel.Each(ctx, readers, len(batch), func(ctx context.Context, i int) error { return c.check(ctx, batch[i]) })
	if c.base.unload(); err != nil {
		return err
	}
	version, err := c.Source.Version(ctx)
	if err == nil {
		err = c.base.add(readUntil, version, 0)
	}
	if err == nil {
		err = c.base.add(progress, at, 0)
	}
	return err
}

func (c *comparison) appendSuspects(batch []suspect, at manifest.Index) []suspect {
	e := c.base.Entry(at)
	for index := range e.Chunks() {
		if e.Chunk(index) == 0 || c.base.forDiff().Spoiled(e.Ino, index) {
			continue
		}
		s := suspect{entry: at, index: index, id: e.Chunk(index)}
		if n, shared := c.base.Shared(&e, index); shared && c.first[n] == 0 {
			c.first[n], s.isFirst = at, true
		}
		batch = append(batch, s)
	}
	return batch
}

// check passes over a chunk that another file shares and has right. Within one file, Varve shares none.
func (c *comparison) check(ctx context.Context, s suspect) error {
	e := c.base.Entry(s.entry)
	chunk := source.Chunk{Path: c.base.Path(s.entry), Ino: e.Ino, ID: s.id, Index: s.index, Length: manifest.Within(e.Size, s.index)}
	n, shared := c.base.Shared(&e, s.index)
	if shared && c.first[n] != s.entry && c.equal[n].Load() {
		c.total.Add(-uint64(chunk.Length))
		return nil
	}
	switch equal, err := c.isEqual(ctx, &chunk); {
	case errors.Is(err, source.ErrUnreadable):
		return c.base.add(flawUncompared, uint64(s.id), 0)
	case err != nil && !errors.Is(err, source.ErrGone) && !errors.Is(err, source.ErrReplaced):
		return err
	case err != nil || !equal:
		c.differing.Add(1)
		return c.base.add(flawStale, uint64(e.Ino), uint64(s.index))
	}
	if s.isFirst {
		c.equal[n].Store(true)
	}
	return nil
}

func (c *comparison) open(ctx context.Context, path []string) (*client.File, error) {
	ino := c.top
	for _, name := range path {
		n, err := c.Dir.Client.Lookup(ctx, ino, name)
		if err != nil {
			return nil, err
		}
		ino = n.Attr.Ino
	}
	return c.Dir.Client.OpenFile(ctx, ino, uint32(os.O_RDONLY))
}

// isEqual is false also if the copy cannot be read.
func (c *comparison) isEqual(ctx context.Context, chunk *source.Chunk) (bool, error) {
	f, err := c.open(ctx, chunk.Path)
	if err != nil {
		return false, err
	}
	defer f.Close()
	equal, off := true, int64(chunk.Index)*metadata.ChunkSize
	err = c.Source.Read(ctx, chunk, func(b []byte) {
		if c.pacer.wait(ctx, len(b)); equal {
			own := zip.Buffer(len(b))
			n, err := f.ReadAt(ctx, own, off)
			equal = (err == nil || errors.Is(err, io.EOF)) && bytes.Equal(own[:n], b)
			zip.Recycle(own)
		}
		off += int64(len(b))
		c.rate.Store(uint64(float64(c.done.Add(uint64(len(b)))) / time.Since(c.began).Seconds()))
	})
	if ctx.Err() != nil {
		return false, context.Cause(ctx)
	}
	return equal, err
}
