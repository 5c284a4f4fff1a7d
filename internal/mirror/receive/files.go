package receive

import (
	"context"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/client"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/data/delta"
	"github.com/varvefs/varve/internal/data/delta/zip"
)

// file is one with extents, from its first delta.Chunk until they are durable.
type file struct {
	id       delta.ID
	common   uint64
	lastSync time.Time    // for the goroutine that calls the Sink
	open     *client.File // for its writer, and then its syncer
	ino      inode.Ino    // for its writer; 0: it drops the tasks
	fed      signal

	// Under pipeline.mu.
	tasks      []task
	ended      bool // no more tasks come
	synced     bool
	tail       []item          // its records that follow the extents
	checkpoint *delta.Position // the last one before the next file
}

// task is an extent to write, or a checkpoint to sync for.
type task struct {
	extent     delta.Extent
	checkpoint *delta.Position
}

func (t *task) bytes() int { return itemBytes + len(t.extent.Bytes) }

func (f *file) close() {
	if f.open != nil {
		_ = f.open.Close() // it never fails
	}
}

func (p *pipeline) beginFile(r *delta.Record) error {
	return p.when(p.freed, func() bool { return p.hasRoom() && len(p.files) < maxFiles && p.unsynced[r.ID] == nil }, func() {
		f := &file{id: r.ID, common: r.Common, lastSync: time.Now(), fed: newSignal()}
		p.current, p.unsynced[r.ID], p.files = f, f, append(p.files, f)
		it := item{record: r, file: f}
		p.bytes += it.bytes()
		p.enqueue(it)
	})
}

func (p *pipeline) addTask(t task) error {
	return p.when(p.freed, p.hasRoom, func() {
		p.current.tasks, p.bytes = append(p.current.tasks, t), p.bytes+t.bytes()
		p.current.fed.send()
	})
}

func (p *pipeline) endFile() {
	if f := p.current; f != nil {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.current, f.ended = nil, true
		clear(p.open)
		f.fed.send()
	}
}

// writeFile does the tasks of a file. Without an inode it drops them.
func (p *pipeline) writeFile(f *file, ino inode.Ino) (err error) {
	if f.ino = ino; ino != 0 {
		if f.open, err = client.OpenReceived(p.ctx, p.target.dir.Client, ino, p.args.Attempt); err != nil {
			return err
		}
	}
	for ended := false; !ended; {
		var tasks []task
		take := func() { tasks, f.tasks, ended = f.tasks, nil, f.ended }
		if err := p.when(f.fed, func() bool { return len(f.tasks) > 0 || f.ended }, take); err != nil {
			return err
		}
		for i := range tasks {
			if err := p.do(f, &tasks[i]); err != nil {
				return err
			}
			p.mu.Lock()
			if p.bytes -= tasks[i].bytes(); p.files[0] == f {
				p.enqueueCheckpoint(tasks[i].checkpoint)
			}
			p.mu.Unlock()
			p.freed.send()
			zip.Recycle(tasks[i].extent.Bytes)
			tasks[i] = task{}
		}
	}
	p.written <- f
	return nil
}

func (p *pipeline) do(f *file, t *task) error {
	e := &t.extent
	switch {
	case f.ino == 0 || p.ctx.Err() != nil:
		return context.Cause(p.ctx)
	case t.checkpoint != nil:
		return client.SyncAll(p.ctx, p.target.dir.Client, []*client.File{f.open})
	case p.meetsMissing(f, e):
		return p.lose(f)
	case e.Encoding == delta.Hole:
		return f.open.Allocate(p.ctx, client.AllocPunchHole|client.AllocKeepSize, int64(e.Off), int64(e.Len))
	}
	var buf []byte
	if e.Encoding != delta.Plain {
		if buf = <-p.buffers; buf == nil {
			buf = make([]byte, delta.MaxExtent)
		}
		defer func() { p.buffers <- buf }()
	}
	plain, err := zip.Unpack(e, buf)
	if err == nil {
		_, err = f.open.WriteAt(p.ctx, plain, int64(e.Off), client.WriteFlags{})
	}
	return err
}

// meetsMissing reports whether an extent lies in a missing chunk: one that is left of the base, or one that an earlier
// attempt has begun.
func (p *pipeline) meetsMissing(f *file, e *delta.Extent) bool {
	index := e.Off / chunk.Size
	inBase, missing := p.missing[Place{uint32(f.ino), uint32(index)}]
	return missing && (!inBase || index*chunk.Size < f.common)
}

// lose gives a file up. Its later checkpoints are queued behind the record that says so.
func (p *pipeline) lose(f *file) error {
	if err := client.SyncAll(p.ctx, p.target.dir.Client, []*client.File{f.open}); err != nil {
		return err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	it := item{record: &delta.Record{Op: delta.Lose, ID: f.id, Value: "the target has lost a chunk of it"}}
	f.ino, p.gaveUp, p.bytes = 0, true, p.bytes+it.bytes()
	p.enqueue(it)
	return nil
}

// syncFiles makes the files durable that have been written, many at a time.
func (p *pipeline) syncFiles() error {
	for {
		files := p.takeWritten()
		if len(files) == 0 {
			return nil
		}
		var open []*client.File
		for _, f := range files {
			if f.open != nil {
				open = append(open, f.open)
			}
		}
		if err := client.SyncAll(p.ctx, p.target.dir.Client, open); err != nil {
			return err
		}
		for _, f := range files {
			f.close()
		}
		p.synced(files)
	}
}

// takeWritten waits for a file, and takes those that wait with it. It returns none at the end.
func (p *pipeline) takeWritten() (files []*file) {
	select {
	case f := <-p.written:
		files = append(files, f)
	case <-p.ctx.Done():
		return nil
	}
	for len(files) < maxFiles/syncers {
		select {
		case f := <-p.written:
			files = append(files, f)
		default:
			return files
		}
	}
	return files
}

// synced queues what has waited for some files.
func (p *pipeline) synced(files []*file) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, f := range files {
		p.enqueue(f.tail...)
		f.synced, f.tail = true, nil
		delete(p.unsynced, f.id)
	}
	for ; len(p.files) > 0 && p.files[0].synced; p.files = p.files[1:] {
		p.enqueueCheckpoint(p.files[0].checkpoint)
	}
	p.freed.send()
}
