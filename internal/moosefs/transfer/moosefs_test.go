package transfer

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/varvefs/varve/internal/delta"
	"github.com/varvefs/varve/internal/moosefs/metadata"
	"github.com/varvefs/varve/internal/moosefs/recorded"
	"github.com/varvefs/varve/internal/moosefs/source"
)

// moose is a Source that plays a recorded changelog. A chunk begins with its ID and the count of its writes.
type moose struct {
	*testing.T
	dir string

	mu     sync.Mutex
	rand   *rand.Rand
	tree   *metadata.Tree
	rest   []byte // of the changelog
	writes map[metadata.ChunkID]int
	reads  map[metadata.ChunkID]int
	lost   metadata.ChunkID
	onRead func() // is called with mu held
}

func ok(t *testing.T, err error) {
	if t.Helper(); err != nil {
		t.Fatal(err)
	}
}

func newMoose(t *testing.T, seed uint64) *moose {
	return &moose{
		T: t, dir: t.TempDir(), rand: rand.New(rand.NewPCG(seed, 0)), writes: map[metadata.ChunkID]int{},
		reads: map[metadata.ChunkID]int{}, onRead: func() {},
	}
}

// restart begins a round. Without keepLog the earlier changelogs are lost.
func (m *moose) restart(image, log []byte, keepLog bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if old, _ := filepath.Glob(m.dir + "/changelog*"); keepLog && len(old) > 0 {
		ok(m.T, os.Rename(m.dir+"/changelog.0.mfs", fmt.Sprintf("%s/changelog.%d.mfs", m.dir, len(old))))
	} else {
		for _, name := range old {
			ok(m.T, os.Remove(name))
		}
	}
	ok(m.T, os.WriteFile(m.dir+"/metadata.mfs.back", image, 0o600))
	tree, err := recorded.Replay(image, nil)
	ok(m.T, err)
	m.tree, m.rest = tree, log
}

func (m *moose) play(lines int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.playLocked(lines)
}

func (m *moose) playLocked(lines int) {
	all := m.rest
	for ; lines > 0 && len(m.rest) > 0; lines-- {
		var text []byte
		text, m.rest, _ = bytes.Cut(m.rest, []byte("\n"))
		line, _ := metadata.ParseLine(text)
		if err := m.tree.Apply(line); err != nil {
			m.Error(err)
		}
		if op := string(line.Op); op == "WRITE" || op == "TRUNC" {
			m.writes[line.Overwritten()]++
		}
	}
	f, err := os.OpenFile(m.dir+"/changelog.0.mfs", os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err == nil {
		defer f.Close()
		_, err = f.Write(all[:len(all)-len(m.rest)])
	}
	if err != nil {
		m.Error(err)
	}
}

// do plays operations that were not recorded.
func (m *moose) do(operations ...string) {
	for _, op := range operations {
		m.rest = fmt.Appendf(nil, "%d: %d|%s\n", m.tree.Version, m.tree.Time+1, op)
		m.playLocked(1)
	}
}

func (m *moose) Path() string { return "/" }

func (m *moose) Version(context.Context) (uint64, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.tree.Version, nil
}

func (m *moose) Stat(path []string) (metadata.Ino, uint32, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if ino := m.tree.Resolve(strings.Join(path, "/")); ino != 0 {
		return ino, m.tree.Attr(ino).Ctime, nil
	}
	return 0, 0, os.ErrNotExist
}

const headBytes = 16

func (m *moose) head(id metadata.ChunkID) []byte {
	if id == 0 {
		return make([]byte, headBytes)
	}
	return fmt.Appendf(nil, "%08x%08x", uint32(id*2654435761+metadata.ChunkID(m.writes[id])<<28), m.writes[id])
}

var noBytes = make([]byte, delta.MaxExtent)

func (m *moose) Read(ctx context.Context, c *source.Chunk, piece func([]byte)) error {
	m.mu.Lock()
	if ctx.Err() == nil {
		m.onRead()
	}
	var id metadata.ChunkID
	if chunks := m.tree.AppendChunks(nil, c.Ino); int(c.Index) < len(chunks) {
		id = chunks[c.Index]
	}
	there, lost, head := m.tree.Resolve(strings.Join(c.Path, "/")) == c.Ino, id == m.lost && id != 0, m.head(id)
	m.reads[id]++
	m.mu.Unlock()
	switch {
	case !there:
		return source.ErrGone
	case lost:
		return source.ErrUnreadable
	}
	for off := uint32(0); off < c.Length; off += delta.MaxExtent {
		b := noBytes[:min(c.Length-off, delta.MaxExtent)]
		if off == 0 {
			b = bytes.Clone(b)
			copy(b, head)
		}
		piece(b)
	}
	if id != c.ID && !c.Unchecked {
		return source.ErrReplaced
	}
	return nil
}
