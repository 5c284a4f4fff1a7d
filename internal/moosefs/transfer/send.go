package transfer

import (
	"bytes"
	"context"
	"errors"
	"sync"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/internal/data/delta"
	"github.com/varvefs/varve/internal/data/delta/zip"
	"github.com/varvefs/varve/internal/mirror/receive"
	"github.com/varvefs/varve/internal/moosefs/diff"
	"github.com/varvefs/varve/internal/moosefs/manifest"
	"github.com/varvefs/varve/internal/moosefs/metadata"
	"github.com/varvefs/varve/internal/moosefs/source"
)

const (
	readers         = 32
	stepsAhead      = 4096
	checkpointEvery = 128      // records
	blockSize       = 64 << 10 // MooseFS shows no holes, but stores none smaller
)

// MinReadAhead is one chunk.
const MinReadAhead = metadata.ChunkSize

// read is a chunk on its way from a reader to the receiver.
type read struct {
	source.Chunk
	pieces  chan []byte // closed after the last one
	partial bool        // the copy has other chunks of the file, which stay
}

func (r *read) tokens() int { return int(r.Length+delta.MaxExtent-1) / delta.MaxExtent }

type step struct {
	diff.Step
	read *read
}

// sender has one goroutine that lists the steps, readers that work ahead, and the caller's, which delivers in order.
type sender struct {
	*Import
	ctx      context.Context
	fail     context.CancelCauseFunc
	pass     diff.Pass
	flaws    *flaws
	receiver *receive.Receiver
	result   *Result
	began    time.Time
	pacer    pacer

	steps  chan step
	reads  chan *read
	tokens chan struct{} // one for each MiB that is read ahead
	at     delta.Position
}

func (im *Import) send(ctx context.Context, res *Result) error {
	age := max(0, time.Since(time.Unix(0, im.next.Snap.Time)))
	s := &sender{
		Import: im, pass: im.next.forDiff(), flaws: im.next.flaws, result: res, began: time.Now(), at: im.start,
		receiver: im.target.Receiver(ctx, receive.Options{Age: age, Rollback: im.Anew}), pacer: pacer{limit: im.Limit},
		steps: make(chan step, stepsAhead), reads: make(chan *read, stepsAhead),
		tokens: make(chan struct{}, max(im.ReadAhead, MinReadAhead)/delta.MaxExtent),
	}
	defer s.receiver.Close()
	if err := s.receiver.Begin(delta.Header{Base: im.base.Snap, Snap: im.next.Snap, Start: im.start}); err != nil {
		return err
	}
	var lister sync.WaitGroup
	defer lister.Wait() // but not for the readers, which MooseFS may hold up for minutes; they use no manifest
	s.ctx, s.fail = context.WithCancelCause(ctx)
	defer s.fail(nil)
	lister.Go(s.list)
	for range readers {
		go func() {
			for r := range s.reads {
				s.read(r)
			}
		}()
	}
	for st := range s.steps {
		if err := s.deliver(&st); err != nil {
			return err
		}
	}
	if s.ctx.Err() != nil {
		return context.Cause(s.ctx)
	}
	version, err := im.Source.Version(ctx)
	if err == nil {
		err = s.flaws.add(readUntil, version, 0)
	}
	if err != nil {
		return err
	}
	return s.receiver.End(s.at.Records)
}

func put[T any](ctx context.Context, to chan<- T, item T) bool {
	select {
	case to <- item:
		return ctx.Err() == nil
	case <-ctx.Done():
		return false
	}
}

func (s *sender) newRead(st *diff.Step) *read {
	e := s.pass.Entry(st.Entry)
	_, shared := s.pass.Shared(&e, st.Index)
	r := &read{Chunk: source.Chunk{
		Path: s.pass.Path(st.Entry), Ino: e.Ino, ID: st.Chunk, Index: st.Index, Length: manifest.Within(st.Size, st.Index),
		Unchecked: e.Small() && !shared,
	}}
	r.pieces, r.partial = make(chan []byte, r.tokens()), st.Common > 0
	return r
}

// list passes over what the mirror has stored.
func (s *sender) list() {
	defer close(s.steps)
	defer close(s.reads)
	var records uint64
	for next := range diff.Steps(s.base.forDiff(), s.pass) {
		stored := records < s.start.Records
		if next.Settings == nil && next.Op.Counts() {
			records++
		}
		if stored && s.ctx.Err() == nil {
			continue
		}
		st := step{Step: next}
		if st.Op == delta.Chunk && st.Chunk != 0 {
			st.read = s.newRead(&next)
			for range st.read.tokens() {
				put(s.ctx, s.tokens, struct{}{})
			}
			put(s.ctx, s.reads, st.read)
		}
		if !put(s.ctx, s.steps, st) {
			return
		}
	}
}

// read notes a flaw before it ends the pieces.
func (s *sender) read(r *read) {
	defer close(r.pieces)
	if s.ctx.Err() != nil || s.flaws.Emptied(r.Ino) {
		return
	}
	err := s.Source.Read(s.ctx, &r.Chunk, func(b []byte) {
		s.pacer.wait(s.ctx, len(b))
		put(s.ctx, r.pieces, b)
	})
	switch {
	case s.ctx.Err() != nil:
	case errors.Is(err, source.ErrReplaced), errors.Is(err, source.ErrGone) && r.partial:
		err = s.flaws.add(flawStale, uint64(r.Ino), uint64(r.Index))
	case errors.Is(err, source.ErrGone):
		err = s.flaws.add(flawGone, uint64(r.Ino), 0)
	case errors.Is(err, source.ErrUnreadable):
		err = s.flaws.add(flawUnreadable, uint64(r.Ino), 0)
	}
	if err != nil {
		s.fail(err)
	}
}

func (s *sender) deliver(st *step) error {
	if s.ctx.Err() != nil {
		return context.Cause(s.ctx)
	}
	switch {
	case st.Settings != nil:
		if err := s.receiver.Flush(); err != nil {
			return err
		}
		return s.applySettings(s.ctx, st.Settings)
	case st.Op == delta.Share && st.From.New && s.pass.Spoiled(st.Origin, st.From.Index):
		st.Op, st.From, st.read = delta.Chunk, delta.Origin{}, s.newRead(&st.Step)
		go s.read(st.read)
	case st.Op == delta.Share:
		s.result.Shared += uint64(manifest.Within(st.Size, st.Index))
	case st.Op == delta.Set && s.flaws.Emptied(s.pass.Entry(st.Entry).Ino):
		st.Size, st.Attr.Mode = 0, 0
	case st.read != nil:
		defer func() {
			for range st.read.tokens() {
				<-s.tokens
			}
		}()
	}
	if err := s.receiver.Record(st.Record); err != nil || !st.Op.Counts() {
		return err
	}
	if st.Op == delta.Chunk {
		if err := s.extents(st); err != nil {
			return err
		}
	}
	if s.at.Records++; s.at.Records%checkpointEvery == 0 || st.Op == delta.Chunk && st.Size > delta.MaxExtent {
		return s.receiver.Checkpoint(s.at)
	}
	return nil
}

// extents sends what was read of a chunk, and the rest as a hole.
func (s *sender) extents(st *step) error {
	off := uint64(st.Index) * metadata.ChunkSize
	end := off + uint64(manifest.Within(st.Size, st.Index))
	for more := st.read != nil; more; {
		var b []byte
		select {
		case b, more = <-st.read.pieces:
		case <-s.ctx.Done():
		}
		if s.ctx.Err() != nil { // also if that has ended the pieces
			return context.Cause(s.ctx)
		}
		if err := s.piece(st.ID, off, b); err != nil {
			return err
		}
		off += uint64(len(b))
		s.result.Read = s.done.Add(uint64(len(b)))
		s.rate.Store(uint64(float64(s.result.Read) / time.Since(s.began).Seconds()))
	}
	if off == end {
		return nil
	}
	return s.receiver.Extent(delta.Extent{ID: st.ID, Off: off, Len: uint32(end - off)})
}

var zeros [blockSize]byte

// piece makes holes of the blocks that have only zeros.
func (s *sender) piece(id delta.ID, off uint64, b []byte) error {
	isHole := func(at int) bool {
		block := b[at:min(at+blockSize, len(b))]
		return bytes.Equal(block, zeros[:len(block)])
	}
	for start := 0; start < len(b); {
		hole, end := isHole(start), start+blockSize
		for end < len(b) && isHole(end) == hole {
			end += blockSize
		}
		end = min(end, len(b))
		e := delta.Extent{ID: id, Off: off + uint64(start), Len: uint32(end - start)}
		switch whole := end-start == len(b); {
		case hole && whole:
			zip.Recycle(b)
		case whole:
			e.Encoding, e.Bytes, e.Sum = delta.Plain, b, chunk.Sum(b)
		case !hole: // a copy, since the receiver recycles its buffers
			e.Encoding, e.Bytes, e.Sum = delta.Plain, bytes.Clone(b[start:end]), chunk.Sum(b[start:end])
		}
		if err := s.receiver.Extent(e); err != nil {
			return err
		}
		start = end
	}
	return nil
}

// pacer keeps the readers to a rate.
type pacer struct {
	limit uint64
	mu    sync.Mutex
	due   time.Time
}

func (p *pacer) wait(ctx context.Context, bytes int) {
	if p.limit == 0 {
		return
	}
	p.mu.Lock()
	if now := time.Now(); p.due.Before(now) {
		p.due = now
	}
	p.due = p.due.Add(time.Duration(float64(bytes) / float64(p.limit) * float64(time.Second)))
	due := p.due
	p.mu.Unlock()
	sleepUntil(ctx, due)
}

func sleepUntil(ctx context.Context, t time.Time) {
	select {
	case <-ctx.Done():
	case <-time.After(time.Until(t)):
	}
}
