package gateways

import (
	"crypto/md5"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/varvefs/varve/test/rig/process"
)

// What versitygw does for a PUT: open(.sgwtmp, O_TMPFILE), fchmod, fallocate, write, flock of a lock file, fsetxattr,
// linkat, close, setxattr for tags, and then the answer. If the name exists, it links to a temporary one and renames
// that. While a bucket has no .sgwtmp, it uses a named file: write, fsetxattr, close, rename.

// cutPowerAfter ends all processes as soon as a request is answered, and returns the gateway after the next start. No
// mount finds its state again. The servers of a role stand still for the request's first seconds, so that they do not
// catch up with an answer that came too early.
func (s *s3Site) cutPowerAfter(g *s3Gateway, role string, request func() error) *s3Gateway {
	s.t.Helper()
	signal := func(pids []int, sig syscall.Signal) {
		for _, pid := range pids {
			_ = syscall.Kill(pid, sig) // the process may have ended
		}
	}
	all, servers := append(s.Processes(g.dir), s.Processes("")...), s.Processes(role)
	signal(servers, syscall.SIGSTOP)
	thaw := time.AfterFunc(2*time.Second, func() { signal(servers, syscall.SIGCONT) })
	err := request()
	thaw.Stop()
	signal(all, syscall.SIGSTOP)
	_ = g.Signal(syscall.SIGKILL)
	s.must(errors.Join(s.Kill(""), err))
	g.Kill()
	dir := s.mountByFstab(fmt.Sprint("boot", s.gateways)) // the gateway's host is up first
	s.up()
	return s.serve(dir)
}

// beginPut sends the first half of an object, and waits until the gateway writes it. finish sends the rest, or aborts
// the body if failure is not nil, and returns the request's result.
func (s *s3Site) beginPut(g *s3Gateway, path string) (finish func(failure error) error) {
	s.t.Helper()
	half := []byte(strings.Repeat("new ", 75_000)) // below what a mount sends at once
	body, feed := io.Pipe()
	req, err := http.NewRequest(http.MethodPut, g.URL+path, body)
	s.must(err)
	req.ContentLength = 2 * int64(len(half))
	result, before := make(chan error, 1), g.writing()
	go func() { _, err := g.Send(req, io.Discard); result <- err }()
	_, err = feed.Write(half)
	s.must(err)
	s.must(g.Await("the gateway writes", func() bool { return g.writing() > before }))
	return func(failure error) error {
		if failure == nil {
			_, _ = feed.Write(half) // the request's result reports any error
		}
		feed.CloseWithError(failure)
		return <-result
	}
}

// writing counts the temporary files to which the gateway has written.
func (g *s3Gateway) writing() (n int) {
	links, _ := filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", g.Pid()))
	for _, link := range links {
		name, _ := os.Readlink(link)
		info, _ := os.ReadFile(strings.Replace(link, "/fd/", "/fdinfo/", 1))
		if strings.Contains(name, "/.sgwtmp/") && len(info) > 0 && !strings.HasPrefix(string(info), "pos:\t0\n") {
			n++
		}
	}
	return n
}

func TestS3PowerCut(t *testing.T) {
	s, g := startS3(t)
	for _, c := range []struct{ key, text string }{
		{"/first", "the first object of a bucket has a named temporary file"},
		{"/dir/new", strings.Repeat("new", 100_000)},
		{"/dir/new", "replaced"},
	} {
		header := http.Header{"X-Amz-Meta-Key": {c.key}, "Content-Type": {"text/x-test"}, "X-Amz-Tagging": {"a=b"}}
		g = s.cutPowerAfter(g, "chunkd", func() error { return g.Put(bucket+c.key, header, []byte(c.text)) })
		s.wantObject(g, bucket+c.key, c.text)
		h, _, _ := g.Get(bucket + c.key)
		got := fmt.Sprintln(h.Get("ETag"), h.Get("X-Amz-Meta-Key"), h.Get("Content-Type"), h.Get("X-Amz-Tagging-Count"))
		if want := fmt.Sprintf("\"%x\" %s text/x-test 1\n", md5.Sum([]byte(c.text)), c.key); got != want {
			t.Errorf("%s has the attributes %q, want %q", c.key, got, want)
		}
	}

	part := strings.Repeat("p", 5<<20)
	upload, err := g.Begin(bucket+"/parts", 2)
	s.must(err)
	g = s.cutPowerAfter(g, "chunkd", func() error { return g.PutPart(upload, 0, []byte(part)) })
	s.must(g.PutPart(upload, 1, []byte("end")))
	finish := s.beginPut(g, bucket+"/dir/new")
	g = s.cutPowerAfter(g, "chunkd", func() error { return g.Complete(upload) })
	s.wantObject(g, bucket+"/parts", part+"end")
	if finish(nil) == nil {
		t.Error("a dead gateway has answered")
	}
	s.wantObject(g, bucket+"/dir/new", "replaced")
}

// TestS3PowerCutAfterDelete checks that an answered DELETE survives a power cut. That needs dirsync: after its first
// changes the mount is the bucket's only user, and would remove files by async operations.
func TestS3PowerCutAfterDelete(t *testing.T) {
	s, g := startS3(t)
	remove := func(key string) error {
		_, err := g.Do(http.MethodDelete, bucket+key, nil, nil, io.Discard)
		return err
	}
	s.must(errors.Join(g.Put(bucket+"/a", nil, nil), g.Put(bucket+"/b", nil, nil), remove("/b")))
	g = s.cutPowerAfter(g, "master", func() error { return remove("/a") })
	_, _, err := g.Get(bucket + "/a")
	s.wantRefusal("NoSuchKey", err)
}

func TestS3Interrupted(t *testing.T) {
	s, other := startS3(t)
	s.must(other.Put(bucket+"/old", nil, []byte("old")))
	for name, interrupt := range map[string]func(*s3Gateway) error{
		"client":  func(*s3Gateway) error { return io.ErrClosedPipe },
		"gateway": func(g *s3Gateway) error { g.Kill(); return nil },
		"worker":  func(g *s3Gateway) error { s.must(syscall.Kill(s.Processes(g.dir)[0], syscall.SIGKILL)); return nil },
	} {
		g := s.gateway(name)
		replace, create := s.beginPut(g, bucket+"/old"), s.beginPut(g, bucket+"/new")
		if failure := interrupt(g); replace(failure) == nil || create(failure) == nil {
			t.Fatalf("a PUT has succeeded without its %s", name)
		}
		s.must(s.Await(time.Minute, "the gateway gives up", func() bool { return g.writing() == 0 }))
		s.wantObject(other, bucket+"/old", "old")
		if got := s.sh(`cd $M/s3/buckets/backups; find . -type f`); got != "./old\n" {
			t.Errorf("without the %s, the bucket has %q", name, got)
		}
	}
}

// holdBack starts a request for bucket/key, and holds the gateway's lock so that the object is written but not yet
// published. finish releases the lock, and returns the request's result.
func (s *s3Site) holdBack(g *s3Gateway, request func() error) (finish func() error) {
	s.t.Helper()
	s.must(g.Put(bucket+"/key", nil, nil))
	s.sh("rm $M/s3/buckets/backups/key")
	locks, _ := filepath.Glob(s.mnt + "/s3/buckets/.vgwlocks/*/*")
	lock, err := os.Open(locks[0])
	s.must(err)
	s.must(syscall.Flock(int(lock.Fd()), syscall.LOCK_EX))
	result := make(chan error, 1)
	go func() { result <- request() }()
	s.must(g.Await("the gateway has written", func() bool { return g.writing() > 0 }))
	return func() error {
		s.must(lock.Close())
		return <-result
	}
}

// TestS3LostWrites has the worker crash after the last write of a PUT, so that only link and close can report the loss.
func TestS3LostWrites(t *testing.T) {
	s, g := startS3(t)
	worker := s.Processes(g.dir)[0]
	finish := s.holdBack(g, func() error { return g.Put(bucket+"/key", nil, []byte("text")) })
	s.must(errors.Join(syscall.Kill(worker, syscall.SIGKILL), process.AwaitEnd(worker)))
	if finish() == nil { // the bytes had reached the disks
		s.wantObject(g, bucket+"/key", "text")
		return
	}
	_, _, err := g.Get(bucket + "/key")
	s.wantRefusal("NoSuchKey", err)
}

func TestS3CompletesAfterACrash(t *testing.T) {
	s, g := startS3(t)
	upload, err := g.Begin(bucket+"/key", 1)
	s.must(err)
	s.must(g.PutPart(upload, 0, []byte("text")))
	finish := s.holdBack(g, func() error { return g.Complete(upload) })
	if g.Kill(); finish() == nil {
		t.Fatal("a dead gateway has answered")
	}
	g = s.gateway("b")
	s.must(g.Complete(upload))
	s.wantObject(g, bucket+"/key", "text")
}
