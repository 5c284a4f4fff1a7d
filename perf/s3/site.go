package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"time"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/perf/internal/systems"
	"github.com/varvefs/varve/test/rig/s3client"
)

const endpoint, bucket = "127.0.0.1:7070", "/bucket"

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

func (s *site) start() error {
	network := "mount -t proc proc /proc && ip link set lo up && ip address add " + systems.Address + "/24 dev lo"
	if err := errors.Join(os.MkdirAll(s.dir, 0o755), run(exec.Command("sh", "-c", network))); err != nil {
		return err
	}
	if err := systems.Start(context.Background(), s.system, *scratch, (*exec.Cmd).Start, s.system.ReadyDisks); err != nil {
		return err
	}
	if err := s.open(); err != nil {
		return err
	}
	return errors.Join(run(s.noTrash), client.Put(bucket, nil, nil))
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
	return systems.Await(context.Background(), time.Minute, "the gateway answers", func() (bool, error) {
		_, _, err := client.Get("/")
		return true, err
	})
}

// cool leaves nothing in the caches of the mount, and no chunk in the page cache.
func (s *site) cool() error {
	_, _ = s.gateway.Process.Kill(), s.gateway.Wait()
	if err := run(exec.Command("umount", s.dir)); err != nil {
		return err
	}
	return errors.Join(systems.Evict(*scratch), s.open())
}
