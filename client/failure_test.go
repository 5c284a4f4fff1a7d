package client

import (
	"context"
	"testing"
	"time"

	"github.com/varvefs/varve/status"
)

func readError(f *File) error {
	_, err := f.ReadAt(bg, make([]byte, 1), 0)
	return err
}

// The new chunk of a write that was given up is a hole below the size of its file.
func TestReadOfAbandonedWrite(t *testing.T) {
	cl := startCluster(t, 1, true)
	c := cl.connect(nil)
	c.writeback.Patience = int64(time.Millisecond)
	f := create(t, c, "f")
	noError(t, f.Sync(bg, false))
	cl.KillServer(0)
	write(t, f, []byte("new"), 0)
	eventually(t, "the write is given up", func() bool { return c.met.lost.Get() > 0 })
	reader := open(t, c, "f")
	_, seekErr := reader.Seek(bg, 0, SeekData)
	wantError(t, ErrWritesLost, readError(f), readError(reader), readError(reader), seekErr)
	noError(t, reader.Close())
	wantError(t, ErrWritesLost, readError(f))
	cl.StartServer(0)
	if f.Sync(bg, false) == nil {
		t.Error("fsync reports no loss")
	}
	eventually(t, "the mount leaves the lease behind", func() bool {
		f.n.mu.Lock()
		defer f.n.mu.Unlock()
		f.n.data.GiveUp(c.now())
		return !f.n.data.Pending()
	})
	wantText(t, f, "\x00\x00\x00")
	write(t, f, []byte("new"), 0)
	noError(t, f.Sync(bg, false))
	wantText(t, open(t, cl.connect(nil), "f"), "new")
}

func TestReadsFailUntilTheLossIsKnown(t *testing.T) {
	l := startCluster(t, 1, false).lineage(t, nil)
	for name, hear := range map[string]func(*File) error{"read": readError, "sync": func(f *File) error { return f.Sync(bg, true) }} {
		f := create(t, l.Client, name)
		f.Fail(status.NoSpace)
		noError(t, f.Close())
		l.upgrade()
		f = open(t, l.Client, name)
		wantError(t, ErrWritesLost, hear(f))
		noError(t, f.Close(), readError(open(t, l.Client, name)))
	}
}

// All processes of a mount die, and with them its State.
func TestNextMountReportsLosses(t *testing.T) {
	cl, dir := startCluster(t, 1, false), t.TempDir()
	mount := func(point string) *lineage {
		return cl.lineage(t, func(c *Config) { c.StateDir, c.Mount, c.Intents = dir, point, "" })
	}
	sync := func(l *lineage, name string) error { return open(t, l.Client, name).Sync(bg, false) }
	l := mount("/mnt")
	write(t, create(t, l.Client, "of a worker"), []byte("a"), 0)
	l.restart()
	for _, name := range []string{"synced", "dirty", "never synced"} {
		write(t, create(t, l.Client, name), []byte("a"), 0)
	}
	noError(t, sync(l, "synced"), sync(mount("/mnt"), "of a worker")) // the first one still lives
	l.kill()
	noError(t, sync(mount("/other"), "dirty"))
	mount("/mnt").kill()
	l = mount("/mnt")
	eventually(t, "the log names the file", func() bool { return l.heard.has("path=/mnt/dirty ") })
	l.upgrade()
	wantError(t, ErrWritesLost, sync(l, "dirty"), sync(l, "of a worker"))
	noError(t, sync(l, "dirty"), sync(l, "synced"), l.Close(bg), sync(mount("/mnt"), "never synced"))
	if n := l.LostFiles(); n != 0 {
		t.Errorf("%d losses of an earlier mount count as its own", n)
	}
}

// Close must not wait for an absent chunkserver beyond its context.
func TestCloseNamesUnwrittenFiles(t *testing.T) {
	cl := startCluster(t, 1, true)
	l := cl.lineage(t, nil)
	lost, kept := create(t, l.Client, "lost"), create(t, l.Client, "kept")
	write(t, kept, []byte("a"), 0)
	noError(t, lost.Sync(bg, false), kept.Sync(bg, false))
	cl.KillServer(0)
	write(t, lost, []byte("a"), 0)
	ctx, cancel := context.WithTimeout(bg, 50*time.Millisecond)
	defer cancel()
	if wantError(t, status.Timeout, l.Close(ctx)); l.LostFiles() != 1 || !l.heard.has("path=/mnt/lost ") {
		t.Errorf("%d files in\n%s", l.LostFiles(), l.heard.String())
	}
}
