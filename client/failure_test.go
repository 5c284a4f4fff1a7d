package client

import (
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
