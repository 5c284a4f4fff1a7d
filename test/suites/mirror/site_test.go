package mirror

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/varvefs/varve/client"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/data/delta"
	"github.com/varvefs/varve/internal/json"
	"github.com/varvefs/varve/internal/mirror"
	"github.com/varvefs/varve/internal/mirror/receive"
	"github.com/varvefs/varve/internal/mirror/send"
	"github.com/varvefs/varve/internal/mirror/stream"
	"github.com/varvefs/varve/test/rig"
	"github.com/varvefs/varve/test/rig/servers"
	"github.com/varvefs/varve/wire"
)

const transferVariable = "VARVE_TEST_TRANSFER"

func TestMain(m *testing.M) {
	var x transfer
	if json.Unmarshal([]byte(os.Getenv(transferVariable)), &x) != nil {
		rig.Main(m)
	} else if err := x.main(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// site is a directory in a test cluster, as the source or the target of a mirror.
type site struct {
	mirror.Dir
	cluster *rig.Cluster
	path    string // on a mount
}

func newSite(t *testing.T) site {
	c := rig.Start(t, rig.Options{SessionLease: 2 * time.Second, Trash: time.Hour})
	return site{mirror.Dir{Client: c.Client(t), Ino: inode.Root}, c, c.MountWith(t, rig.MountOptions{Options: "noatime"}).Dir}
}

func (s site) mkdir(t *testing.T, name string) site {
	s.path = filepath.Join(s.path, name)
	check(t, os.Mkdir(s.path, 0o755))
	n, err := s.Client.Lookup(t.Context(), s.Ino, name)
	check(t, err)
	s.Ino = n.Attr.Ino
	return s
}

func (s site) snap(t *testing.T, name string) *wire.SnapInfo {
	info, err := s.CreateSnap(t.Context(), name)
	check(t, err)
	return info
}

func (s site) pathIn(snap *wire.SnapInfo) string {
	return filepath.Join(s.path, ".snapshot", snap.Name)
}

func (s site) in(snap *wire.SnapInfo) mirror.Dir {
	return mirror.Dir{Client: s.Client, Ino: s.Ino.In(snap.ID)}
}

func (s site) newest(t *testing.T) *wire.SnapInfo {
	m, err := receive.Get(t.Context(), s.Dir)
	check(t, err)
	return m.Newest
}

// meddler is a delta.Sink that alters records and extents before it passes them on.
type meddler struct {
	delta.Sink
	meddle func(*delta.Record, *delta.Extent) // one argument is empty; at the end of the delta, both
}

func (m meddler) Record(r delta.Record) error {
	m.meddle(&r, &delta.Extent{})
	return m.Sink.Record(r)
}

func (m meddler) Extent(e delta.Extent) error {
	if m.meddle(&delta.Record{}, &e); e.Len == 0 {
		return nil
	}
	return m.Sink.Extent(e)
}

func (m meddler) End(records uint64) error {
	m.meddle(&delta.Record{}, &delta.Extent{})
	return m.Sink.End(records)
}

// transfer sends a snapshot to a mirror through a stream.
type transfer struct {
	Base, Snap *wire.SnapInfo
	Anew       bool // send from the beginning, as a stream in a file would be

	// These fields are used when spawn runs the transfer as a process.
	Masters [2][]string
	Dirs    [2]inode.Ino
	Item    int // the process prints a line before this item, so that spawn injects its fault
}

func (x transfer) run(ctx context.Context, from, to mirror.Dir, meddle func(*delta.Record, *delta.Extent)) error {
	target, err := receive.Claim(ctx, to, true)
	if err != nil {
		return err
	}
	m, err := target.Mirror(ctx)
	if err != nil || m.Newest != nil && m.Newest.UUID == x.Snap.UUID {
		return err
	}
	job := send.Job{Dir: from, Base: x.Base, Snap: *x.Snap, Checkpoint: 5}
	if m.Receipt != nil && !x.Anew {
		job.Resume = m.Receipt.Start
	}
	r, w := io.Pipe()
	defer r.Close()
	go func() {
		_, err := send.Send(ctx, job, stream.NewWriter(w))
		w.CloseWithError(err)
	}()
	receiver := target.Receiver(ctx, receive.Options{Rollback: true})
	err = stream.Read(r, meddler{receiver, meddle})
	receiver.Close()
	return errors.Join(err, target.Release(ctx))
}

func (x transfer) main() error {
	ctx, cancel := context.WithTimeout(context.Background(), 3*time.Minute)
	defer cancel()
	var dirs [2]mirror.Dir
	for i := range dirs {
		c, err := client.Connect(ctx, client.Config{Masters: x.Masters[i], Key: []byte(servers.Key), Host: "transfer"})
		if err != nil {
			return err
		}
		defer c.Close(ctx)
		dirs[i] = mirror.Dir{Client: c, Ino: x.Dirs[i]}
	}
	return x.run(ctx, dirs[0], dirs[1], func(r *delta.Record, e *delta.Extent) {
		if x.Item--; x.Item == 0 || x.Item > 0 && r.Op == 0 && e.Len == 0 {
			fmt.Println()
		}
	})
}

// spawn runs the transfer as a process, and calls fault when the process has reached x.Item or the end.
func (x transfer) spawn(t *testing.T, from, to site, fault func(*os.Process)) (killed bool) {
	x.Masters, x.Dirs = [2][]string{from.cluster.Masters(), to.cluster.Masters()}, [2]inode.Ino{from.Ino, to.Ino}
	text, err := json.Marshal(x)
	check(t, err)
	var log strings.Builder
	cmd := exec.CommandContext(t.Context(), os.Args[0])
	cmd.Env, cmd.Stderr = append(os.Environ(), transferVariable+"="+string(text)), &log
	out, err := cmd.StdoutPipe()
	check(t, err, cmd.Start())
	if bufio.NewScanner(out).Scan() {
		fault(cmd.Process)
	}
	err = cmd.Wait()
	if killed = cmd.ProcessState.Sys().(syscall.WaitStatus).Signaled(); err != nil && !killed {
		t.Fatalf("%s: %v\n%s", text, err, &log)
	}
	return killed
}

// code gives the directory an erasure code.
func (s site) code(t *testing.T) {
	tool, err := s.cluster.Admin()
	check(t, err)
	defer tool.Close()
	dir, class := tool.Target(s.Ino), fmt.Sprint("coded", uint64(s.Ino))
	_, err = dir.EditClass(t.Context(), wire.EditClassArgs{
		Action: wire.ClassCreate, Name: class, Update: wire.ClassUpdate{Keep: new("ec(2,1)")},
	})
	check(t, err)
	_, err = dir.SetClass(t.Context(), wire.ClassTreeArgs{Class: class}, nil)
	check(t, err)
}
