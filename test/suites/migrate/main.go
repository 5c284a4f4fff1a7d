// Command migrate opens a segment store and changes and reads it as told on standard input, until it kills itself at
// a given disk operation. Only its own tests run it ("make migration"): they build this file with the packages of
// each release, and with today's, and hand a store from one version to the other.
//
// So it may use only what the first release exports; it looks for later additions at run time.
package main

import (
	"encoding/gob"
	"errors"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"os"
	"reflect"
	"sync/atomic"
	"syscall"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/engine"
	"github.com/varvefs/varve/engine/open"
	"github.com/varvefs/varve/segment"
)

const (
	segmentSize = 1 << 20
	storeSize   = 128 << 20
)

type action uint8

const (
	write   action = iota // Len bytes of Seed at Off
	zero                  // Len bytes at Off
	trim                  // from Off on
	remove                // the chunk
	replace               // the chunk by an import of Len bytes of Seed at Off
	clone                 // the chunk From, which has FromVersion
)

// change is one atomic change of a chunk, which has Version afterwards.
type change struct {
	Action               action
	Chunk, From          chunk.ID
	Version, FromVersion chunk.Version
	Off, Len             uint32
	Seed                 uint8
}

func (c change) data() []byte {
	b := make([]byte, c.Len)
	_, _ = rand.NewChaCha8([32]byte{c.Seed, byte(c.Chunk), byte(c.Off), byte(c.Len)}).Read(b) // Read never fails
	return b
}

// request is one message on standard input. When its changes are durable, it is answered with the digests of the chunks
// in Read, or of all chunks in the store.
type request struct {
	Changes []change
	Read    []chunk.ID
	ReadAll bool
}

// digest summarises a chunk for comparisons. The zero digest means that the chunk does not exist.
type digest struct {
	Version chunk.Version
	Sum     uint32 // of its first maxLength bytes
}

const maxLength = 256 << 10 // bytes of a chunk

func main() {
	dir := flag.String("dir", "", "the store")
	cache := flag.Int64("index-cache", 0, "bytes, where the version has one")
	killAt := flag.Int64("kill-at", 0, "the operation that changes the disk before which the process is killed; 0: none")
	check := flag.Bool("check", false, "only check the store, and fail if it is damaged")
	flag.Parse()
	run := func() error { return serve(*dir, *cache, *killAt) }
	if *check {
		run = func() error { return checkStore(*dir) }
	}
	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func checkStore(dir string) error {
	r, err := segment.Check(dir, func(uint32, uint32) {})
	if err == nil && (r.Damages > 0 || len(r.Problems) > 0) {
		err = fmt.Errorf("%+v", r)
	}
	return err
}

func serve(dir string, cache, killAt int64) error {
	log := slog.New(slog.NewTextHandler(os.Stderr, nil))
	host, err := open.Open(dir, "posix", log)
	if err != nil {
		return err
	}
	d := &mortalDisk{Disk: host}
	d.left.Store(killAt)
	cfg := segment.Config{Disk: d, Limit: storeSize, SegmentSize: segmentSize, Log: log, Create: &segment.Identity{Server: 1, Cluster: "migrate"}}
	if field := reflect.ValueOf(&cfg).Elem().FieldByName("IndexCache"); field.IsValid() {
		field.SetInt(cache)
	}
	s, err := segment.Open(cfg)
	if err != nil {
		return err
	}
	for in, out := gob.NewDecoder(os.Stdin), gob.NewEncoder(os.Stdout); ; {
		var r request
		if err := in.Decode(&r); errors.Is(err, io.EOF) {
			return errors.Join(s.Close(), host.Close())
		} else if err != nil {
			return err
		}
		digests, err := answer(s, r)
		if err == nil {
			err = out.Encode(digests)
		}
		if err != nil {
			return err
		}
	}
}

func answer(s *segment.Store, r request) (map[chunk.ID]digest, error) {
	var changed []chunk.ID
	for _, c := range r.Changes {
		if err := apply(s, c); err != nil {
			return nil, fmt.Errorf("%+v: %w", c, err)
		}
		changed = append(changed, c.Chunk)
	}
	if err := s.Sync(changed); err != nil {
		return nil, err
	}
	if r.ReadAll {
		s.Chunks(func(id chunk.ID, _ segment.Info) bool { r.Read = append(r.Read, id); return true })
	}
	digests, buf := map[chunk.ID]digest{}, engine.Alloc(maxLength)
	defer engine.Free(buf)
	for _, id := range r.Read {
		if info, ok := s.Stat(id); ok {
			if _, err := s.Read(id, info.Version, info.Version, 0, buf, nil); err != nil {
				return nil, err
			}
			digests[id] = digest{info.Version, chunk.Sum(buf)}
		}
	}
	select {
	case e := <-s.Events():
		return nil, fmt.Errorf("the store reports %+v", e)
	default:
		return digests, nil
	}
}

type cloner interface {
	Clone(from chunk.ID, fromVersion chunk.Version, to chunk.ID, toVersion chunk.Version) error
}

func apply(s *segment.Store, c change) error {
	w := segment.Write{Chunk: c.Chunk, Version: c.Version, Create: true, Off: c.Off, Len: c.Len}
	switch c.Action {
	case write:
		w.Data = c.data()
	case zero:
		w.What = segment.WriteZero
	case trim:
		w.What = segment.WriteTrim
	case remove:
		return s.Delete([]chunk.ID{c.Chunk})
	case replace:
		imp, err := s.Begin(c.Chunk, c.Version)
		if err != nil {
			return err
		}
		return errors.Join(imp.Write(c.Off, c.data(), nil), imp.Commit())
	case clone:
		return io.Closer(s).(cloner).Clone(c.From, c.FromVersion, c.Chunk, c.Version)
	}
	_, err := s.Write(w)
	return err
}

// mortalDisk kills the process before the nth operation that changes the disk. Unlike a timer, such a count can hit
// every step of a migration on a machine of any speed.
type mortalDisk struct {
	engine.Disk
	left atomic.Int64
}

func (d *mortalDisk) step() {
	if d.left.Add(-1) == 0 {
		_ = syscall.Kill(os.Getpid(), syscall.SIGKILL) // it does not return
	}
}

func (d *mortalDisk) Create(name string, size int64) (engine.File, error) {
	d.step()
	return d.wrap(d.Disk.Create(name, size))
}

func (d *mortalDisk) Open(name string) (engine.File, error) { return d.wrap(d.Disk.Open(name)) }

func (d *mortalDisk) Remove(name string) error {
	d.step()
	return d.Disk.Remove(name)
}

func (d *mortalDisk) wrap(f engine.File, err error) (engine.File, error) {
	if err != nil {
		return nil, err
	}
	return mortalFile{f, d}, nil
}

type mortalFile struct {
	engine.File
	disk *mortalDisk
}

func (f mortalFile) Submit(ops ...*engine.Op) {
	for _, op := range ops {
		if op.Kind != engine.Read {
			f.disk.step()
		}
		f.File.Submit(op)
	}
}
