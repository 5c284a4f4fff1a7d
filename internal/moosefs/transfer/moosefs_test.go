package transfer

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/varvefs/varve/internal/data/delta"
	"github.com/varvefs/varve/internal/moosefs/metadata"
	"github.com/varvefs/varve/internal/moosefs/recorded"
	"github.com/varvefs/varve/internal/moosefs/source"
)

// moose is a Source that plays recorded rounds, or the operations of a test. A chunk begins with its ID and the count
// of its writes.
type moose struct {
	*testing.T
	recorded.Master
	dir string

	rand    *rand.Rand
	writes  map[metadata.ChunkID]int
	reads   map[metadata.ChunkID]int
	lost    metadata.ChunkID
	hidden  string
	session uint32
	onRead  func() // is called with the lock held
}

func ok(t *testing.T, err error) {
	if t.Helper(); err != nil {
		t.Fatal(err)
	}
}

func newMoose(t *testing.T, seed uint64) *moose {
	return &moose{
		T: t, dir: t.TempDir(), rand: rand.New(rand.NewPCG(seed, 0)), writes: map[metadata.ChunkID]int{},
		reads: map[metadata.ChunkID]int{}, onRead: func() {}, session: ownSession,
	}
}

// restart has the master begin with an image. Without keepLog the earlier changelogs are lost.
func (m *moose) restart(image []byte, keepLog bool) {
	m.Lock()
	defer m.Unlock()
	if old, _ := filepath.Glob(m.dir + "/changelog*"); keepLog && len(old) > 0 {
		ok(m.T, os.Rename(m.dir+"/changelog.0.mfs", fmt.Sprintf("%s/changelog.%d.mfs", m.dir, len(old))))
	} else {
		for _, name := range old {
			ok(m.T, os.Remove(name))
		}
	}
	ok(m.T, os.WriteFile(m.dir+"/metadata.mfs.back", image, 0o600))
	m.Tree = recorded.Image(image)
}

// play goes through a round at once, unless it has done so.
func (m *moose) play(r recorded.Round) {
	if after := recorded.Image(r.After); m.Tree.Version < after.Version {
		m.Tree = after
		m.log(r.Log)
	}
}

func (m *moose) log(lines []byte) {
	for line := range recorded.Lines(lines) {
		if op := string(line.Op); op == "WRITE" || op == "TRUNC" {
			m.writes[line.Overwritten()]++
		}
	}
	f, err := os.OpenFile(m.dir+"/changelog.0.mfs", os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err == nil {
		defer f.Close()
		_, err = f.Write(lines)
	}
	if err != nil {
		m.Error(err)
	}
}

// do plays operations that were not recorded.
func (m *moose) do(operations ...string) { m.log(recorded.Do(m.Tree, operations...)) }

func (m *moose) Top(*metadata.Tree) (metadata.Ino, error) { return metadata.Root, nil }

func (m *moose) Session() (uint32, error) { return m.session, nil }

func (m *moose) Hides(name string) bool { return name == m.hidden }

func (m *moose) Path() string { return "/" }

func (m *moose) Version(context.Context) (uint64, error) {
	m.Lock()
	defer m.Unlock()
	return m.Tree.Version, nil
}

func (m *moose) Stat(path []string) (metadata.Ino, uint32, error) {
	m.Lock()
	defer m.Unlock()
	if ino := m.Tree.Resolve(strings.Join(path, "/")); ino != 0 {
		return ino, m.Tree.Attr(ino).Ctime, nil
	}
	return 0, 0, os.ErrNotExist
}

const headBytes, ownSession = 16, 1000

func (m *moose) head(id metadata.ChunkID) []byte {
	if id == 0 {
		return make([]byte, headBytes)
	}
	return fmt.Appendf(nil, "%08x%08x", uint32(id*2654435761+metadata.ChunkID(m.writes[id])<<28), m.writes[id])
}

var noBytes = make([]byte, delta.MaxExtent)

func (m *moose) Read(ctx context.Context, c *source.Chunk, piece func([]byte)) error {
	m.Lock()
	if ctx.Err() == nil {
		m.onRead()
	}
	var id metadata.ChunkID
	if chunks := m.Tree.AppendChunks(nil, c.Ino); int(c.Index) < len(chunks) {
		id = chunks[c.Index]
	}
	there, lost, head := m.Tree.Resolve(strings.Join(c.Path, "/")) == c.Ino, id == m.lost && id != 0, m.head(id)
	m.reads[id]++
	m.Unlock()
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
