package main

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/perf/internal/systems"
	"github.com/varvefs/varve/test/rig/s3client"
)

const chunkservers, endpoint, bucket = 3, "127.0.0.1:7070", "/bucket"

var client = s3client.Client{
	URL: "http://" + endpoint, User: "bench", Secret: "benchmark",
	HTTP: http.DefaultClient,
}

// site is a cluster with two copies and no trash, a mount, and a gateway on it.
type site struct {
	system  systems.System
	dir     string
	mount   func() *exec.Cmd
	noTrash *exec.Cmd
	gateway *exec.Cmd
}

func newSite() *site {
	s := &site{dir: *scratch + "/mnt"}
	if *serves == "MooseFS" {
		s.system, s.noTrash = systems.MooseFS{Dir: *scratch}, exec.Command("mfssettrashtime", "0", s.dir)
		s.mount = func() *exec.Cmd { return s.system.Mount(s.dir) }
		return s
	}
	v := systems.Varve{Program: *binary, Dir: *scratch}
	s.system, s.noTrash = v, v.Command("trashtime", "set", "0", s.dir)
	s.mount = func() *exec.Cmd { return v.Command("mount", "-o", "dirsync,fsync_on_close,noshortcircuit", s.dir) }
	return s
}

// serve is the life of a child. It is the first process of its namespace, so all ends with it.
func serve() error {
	s := newSite()
	if err := s.start(); err != nil {
		return err
	}
	for fmt.Println(); ; {
		var i int
		if _, err := fmt.Scanln(&i); errors.Is(err, io.EOF) {
			return nil
		}
		r := rows()[i]
		if err := r.prepare(s); err != nil {
			return err
		}
		began := time.Now()
		if err := r.run(r.objects); err != nil {
			return err
		}
		took := time.Since(began)
		unix.Sync() // what MooseFS has left in the page cache would slow the next row
		fmt.Println(took.Seconds())
	}
}

func run(cmd *exec.Cmd) error {
	_, err := systems.Output(cmd)
	return err
}

func launch(daemon *exec.Cmd, err error) error {
	if err != nil {
		return err
	}
	return daemon.Start()
}

func await(cond func() error) (err error) {
	for began := time.Now(); time.Since(began) < time.Minute; time.Sleep(100 * time.Millisecond) {
		if err = cond(); err == nil {
			break
		}
	}
	return err
}

func (s *site) start() error {
	network := "mount -t proc proc /proc && ip link set lo up && ip address add " + systems.Address + "/24 dev lo"
	err := errors.Join(os.MkdirAll(s.dir, 0o755), run(exec.Command("sh", "-c", network)), launch(s.system.Master()), s.awaitDisks(0))
	for n := 0; n < chunkservers && err == nil; n++ {
		disk := fmt.Sprint(*scratch, "/disks/", n)
		err = errors.Join(os.MkdirAll(disk, 0o755), launch(s.system.Chunkserver(n, []string{disk})))
	}
	if err != nil {
		return err
	}
	if err := errors.Join(s.awaitDisks(chunkservers), s.open()); err != nil {
		return err
	}
	return errors.Join(run(s.noTrash), client.Put(bucket, nil, nil))
}

func (s *site) awaitDisks(want int) error {
	return await(func() error {
		n, err := s.system.ReadyDisks()
		if err == nil && n != want {
			return fmt.Errorf("%d of %d disks serve", n, want)
		}
		return err
	})
}

// open mounts, and starts the gateway.
func (s *site) open() error {
	if err := run(s.mount()); err != nil {
		return err
	}
	s.gateway = exec.Command(*gateway, "--port", endpoint, "--access", client.User, "--secret", client.Secret, "--quiet", "posix", s.dir)
	s.gateway.Stderr = os.Stderr
	if err := s.gateway.Start(); err != nil {
		return err
	}
	return await(func() error {
		_, _, err := client.Get("/")
		return err
	})
}

// cool leaves nothing in the caches of the mount, and no chunk in the page cache.
func (s *site) cool() error {
	_, _ = s.gateway.Process.Kill(), s.gateway.Wait()
	if err := run(exec.Command("umount", s.dir)); err != nil {
		return err
	}
	unix.Sync()
	return errors.Join(filepath.WalkDir(*scratch+"/disks", evict), s.open())
}

func evict(path string, entry fs.DirEntry, err error) error {
	if err != nil || !entry.Type().IsRegular() {
		return err
	}
	f, err := os.Open(path)
	if errors.Is(err, fs.ErrNotExist) { // the chunkserver has just removed it
		return nil
	} else if err != nil {
		return err
	}
	return errors.Join(unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED), f.Close())
}
