package send

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"

	"github.com/VictoriaMetrics/metrics"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/chunkd"
	"github.com/varvefs/varve/client"
	"github.com/varvefs/varve/client/fsys"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/data/delta"
	"github.com/varvefs/varve/internal/data/delta/zip"
	"github.com/varvefs/varve/internal/mirror"
	"github.com/varvefs/varve/test/rig"
	"github.com/varvefs/varve/wire"
)

func TestMain(m *testing.M) { rig.Main(m) }

var bg = context.Background()

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func must[T any](v T, err error) T {
	check(err)
	return v
}

func noise(n int, seed byte) []byte {
	b := make([]byte, n)
	must(rand.NewChaCha8([32]byte{seed}).Read(b))
	return b
}

// blocks is the content of a file: those that are not zeros.
type blocks map[uint64][chunk.Block]byte

func (b blocks) write(off uint64, p []byte) {
	for len(p) > 0 {
		i := off / chunk.Block
		block := b[i]
		n := copy(block[off%chunk.Block:], p)
		if b[i] = block; block == [chunk.Block]byte{} {
			delete(b, i)
		}
		off, p = off+uint64(n), p[n:]
	}
}

func (b blocks) punch(off, end uint64) {
	for i := range b {
		if from, to := max(off, i*chunk.Block), min(end, (i+1)*chunk.Block); from < to {
			b.write(from, make([]byte, to-from))
		}
	}
}

// recorder is a Sink that keeps the contents of files.
type recorder struct {
	discard
	files      map[delta.ID]blocks
	lost       int
	checkpoint func(delta.Position) error
}

func (r *recorder) Record(rec delta.Record) error {
	switch {
	case rec.Op == delta.Make && r.files[rec.ID] == nil:
		r.files[rec.ID] = blocks{}
	case rec.Op == delta.Truncate:
		r.files[rec.ID].punch(rec.Size, inode.SizeMax)
	case rec.Op == delta.Lose:
		r.lost++
	}
	return nil
}

func (r *recorder) Extent(e delta.Extent) error {
	if e.Encoding == delta.Hole {
		r.files[e.ID].punch(e.Off, e.Off+uint64(e.Len))
	} else {
		r.files[e.ID].write(e.Off, must(zip.Unpack(&e, nil)))
	}
	return nil
}

func (r *recorder) Checkpoint(p delta.Position) error {
	if r.checkpoint == nil {
		return nil
	}
	return r.checkpoint(p)
}

// site is a cluster, with what its files should have and what has been received of them.
type site struct {
	*rig.Cluster
	t       *testing.T
	writer  *client.Client
	root    *fsys.Root
	job     Job
	want    map[delta.ID]blocks
	got     recorder
	link    *metrics.Set
	servers []*metrics.Set
}

func newSite(t *testing.T, o rig.Options, class string) *site {
	t.Parallel()
	s := &site{t: t, want: map[delta.ID]blocks{}, got: recorder{files: map[delta.ID]blocks{}}, link: metrics.NewSet()}
	o.LocalServers, o.Tune = true, func(c *chunkd.Config) {
		c.Metrics = metrics.NewSet()
		s.servers = append(s.servers, c.Metrics)
	}
	s.Cluster = rig.Start(t, o)
	s.writer = s.Client(t)
	if s.root = fsys.New(s.writer, inode.Cred{}); class != "" {
		must(s.writer.Ask(bg, 1, wire.AskEditClass, fmt.Appendf(nil, `{"action":"create","name":"c","update":{"keep":%q}}`, class)))
		must(s.writer.Ask(bg, 1, wire.AskSetClass, []byte(`{"ino":1,"class":"c"}`)))
	}
	check(s.root.MkdirAll(bg, "top/dir", 0o755))
	s.writer.Deliver(bg)
	file := s.AddCredential(t, wire.CredentialArgs{Name: "b", Path: new("/top"), Mirror: true})
	c := must(client.Connect(bg, client.Config{Credential: file, Metrics: s.link}))
	t.Cleanup(func() { check(c.Close(bg)) })
	s.job.Dir = mirror.Dir{Client: c, Ino: c.Root()}
	return s
}

// edit opens a file, which it makes if need be.
func (s *site) edit(name string, do func(*client.File, blocks)) inode.Ino {
	made := must(s.root.OpenFile(bg, "top/dir/"+name, os.O_CREATE|os.O_RDWR, 0o644))
	ino := must(made.Stat()).Sys().(*inode.Attr).Ino
	check(made.Close())
	if s.want[delta.ID(ino)] == nil {
		s.want[delta.ID(ino)] = blocks{}
	}
	f := must(s.writer.OpenFile(bg, ino, uint32(os.O_RDWR)))
	do(f, s.want[delta.ID(ino)])
	check(f.Close())
	return ino
}

func (s *site) write(name string, off int64, p []byte) inode.Ino {
	return s.edit(name, func(f *client.File, b blocks) {
		must(f.WriteAt(bg, p, off, client.WriteFlags{}))
		b.write(uint64(off), p)
	})
}

func (s *site) truncate(name string, size uint64) {
	s.edit(name, func(f *client.File, b blocks) {
		must(f.SetAttr(bg, wire.SetAttr{Valid: wire.SetSize, Size: size}))
		b.punch(size, inode.SizeMax)
	})
}

// snap takes the next snapshot to be sent.
func (s *site) snap() {
	if s.job.Snap.ID != 0 {
		s.job.Base = new(s.job.Snap)
	}
	s.writer.Deliver(bg)
	s.job.Snap = *must(mirror.Dir{Client: s.writer, Ino: s.job.Dir.Ino}.CreateSnap(bg, fmt.Sprint("s", s.job.Snap.ID)))
}

// send sends it, and compares all files.
func (s *site) send() Result {
	s.t.Helper()
	res, err := Send(bg, s.job, &s.got)
	if err != nil {
		s.t.Fatal(err)
	}
	for id, want := range s.want {
		for i, block := range want {
			if s.got.files[id][i] != block {
				s.t.Fatalf("file %d differs in block %d", id, i)
			}
		}
		if len(s.got.files[id]) != len(want) {
			s.t.Fatalf("file %d has %d blocks, want %d", id, len(s.got.files[id]), len(want))
		}
	}
	return res
}

// costs returns the bytes that have crossed the link in both directions, and those read from disks.
func (s *site) costs() (sent, read uint64) {
	for _, set := range s.servers {
		read += set.GetOrCreateCounter("varve_chunkd_read_bytes_total").Get()
	}
	return s.link.GetOrCreateCounter("varve_link_received_bytes_total").Get() +
		s.link.GetOrCreateCounter("varve_link_sent_bytes_total").Get(), read
}

func (s *site) locOf(ino inode.Ino) wire.ChunkLoc {
	reply := &wire.LayoutReply{}
	check(client.Do(bg, s.writer, &wire.Layout{Ino: ino.In(s.job.Snap.ID), Count: 1}, reply))
	return reply.Chunks[0]
}

// damage changes some bytes where a chunkserver has stored them.
func (s *site) damage(server int, p []byte) {
	s.Servers[server].Stop()
	found := false
	check(filepath.WalkDir(s.Servers[server].Dirs[0], func(name string, d os.DirEntry, err error) error {
		if err != nil || !d.Type().IsRegular() {
			return err
		}
		if i := bytes.Index(must(os.ReadFile(name)), p); i >= 0 {
			f := must(os.OpenFile(name, os.O_WRONLY, 0))
			found = must(f.WriteAt([]byte{^p[0]}, int64(i))) == 1
			return f.Close()
		}
		return nil
	}))
	if !found {
		s.t.Fatal("the bytes are not on the disk")
	}
	s.StartServer(server)
	s.AwaitServers(len(s.Servers))
}
