package system

import (
	"bytes"
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/engine/open"
	"github.com/varvefs/varve/segment"
)

// A writer dies when only one replica has its last write. The replicas differ until another mount uses the file, and
// are equal from then on. CompareCopies must object to neither state, but to a replica that has changed by itself.
func TestCopiesOfDeadWriter(t *testing.T) {
	const synced, late = "these bytes were synced", "these bytes reached one replica"
	c := start(t, "--servers", "2")
	dying := filepath.Join(t.TempDir(), "dying")
	c.must(c.Mount(nil, dying, "-o", "noshortcircuit"))
	defer func() { _ = syscall.Unmount(dying, syscall.MNT_FORCE|syscall.MNT_DETACH) }()
	f, err := os.OpenFile(dying+"/f", os.O_CREATE|os.O_WRONLY, 0o644)
	c.must(err)
	defer f.Close()
	_, err = f.WriteString(synced)
	c.must(err)
	c.must(f.Sync())
	c.stop("chunkd2")
	_, err = f.WriteString(late)
	c.must(err)
	c.until(time.Minute, "one replica has the write", func() bool { return c.stores("chunkd1", late) })
	c.killAll()
	_ = syscall.Unmount(dying, syscall.MNT_FORCE|syscall.MNT_DETACH)
	if n, err := c.CompareCopies(); n != 0 || err != nil || c.stores("chunkd2", late) {
		t.Fatalf("%d chunks compared: %v; both replicas have the write: %v", n, err, c.stores("chunkd2", late))
	}

	c.up()
	if text := c.sh("cat $M/f"); !strings.HasPrefix(text, synced) {
		t.Errorf("the file has %q", text)
	}
	c.healed(time.Minute)
	c.down()
	if n, err := c.CompareCopies(); n != 1 || err != nil {
		t.Fatalf("%d chunks compared after the recovery: %v", n, err)
	}

	c.overwriteChunks("chunkd2")
	if _, err := c.CompareCopies(); err == nil || !strings.Contains(err.Error(), "differs") {
		t.Errorf("with a changed replica: %v", err)
	}
}

// stores reports whether a file of a chunkserver of 'varve up' has a text.
func (c *cluster) stores(server, text string) (found bool) {
	_ = filepath.WalkDir(filepath.Join(c.Dir, server), func(name string, d fs.DirEntry, err error) error {
		if err == nil && d.Type().IsRegular() && !found {
			content, _ := os.ReadFile(name) // the file may be gone
			found = bytes.Contains(content, []byte(text))
		}
		return nil
	})
	return found
}

// overwriteChunks changes the first byte of each replica of a stopped chunkserver, and keeps its version.
func (c *cluster) overwriteChunks(server string) {
	c.t.Helper()
	quiet := slog.New(slog.DiscardHandler)
	disk, err := open.Open(filepath.Join(c.Dir, server), "posix", quiet)
	c.must(err)
	s, err := segment.Open(segment.Config{Disk: disk, Log: quiet})
	c.must(err)
	versions := map[chunk.ID]chunk.Version{}
	s.Chunks(func(id chunk.ID, info segment.Info) bool { versions[id] = info.Version; return true })
	for id, version := range versions {
		_, err = s.Write(segment.Write{Chunk: id, Version: version, What: segment.WriteData, Len: 1, Data: []byte("?")})
		c.must(err)
	}
	c.must(errors.Join(s.Close(), disk.Close()))
}
