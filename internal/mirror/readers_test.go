package mirror_test

import (
	"errors"
	"os"
	"os/exec"
	"syscall"
	"testing"
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/data/delta"
	"github.com/varvefs/varve/internal/mirror"
	"github.com/varvefs/varve/internal/mirror/receive"
	"github.com/varvefs/varve/internal/mirror/send"
	"github.com/varvefs/varve/test/rig"
	"github.com/varvefs/varve/test/rig/process"
	"github.com/varvefs/varve/wire"
)

func TestMain(m *testing.M) { rig.Main(m) }

// readers is a cluster whose /a is sent to /b. Scripts run in a mount of all, and have one of /b in $B.
type readers struct {
	*testing.T
	all, sub string
	from, to mirror.Dir
	target   *receive.Target
	base     *wire.SnapInfo
	options  receive.Options
}

func newReaders(t *testing.T) *readers {
	t.Parallel()
	c := rig.Start(t, rig.Options{Servers: 1, SessionLease: time.Minute})
	r, cl := &readers{T: t, all: c.Mount(t)}, c.Client(t)
	r.sh("mkdir a b")
	for name, dir := range map[string]*mirror.Dir{"a": &r.from, "b": &r.to} {
		n, err := cl.Lookup(t.Context(), inode.Root, name)
		r.ok(err)
		*dir = mirror.Dir{Client: cl, Ino: n.Attr.Ino}
	}
	r.sub = c.MountWith(t, rig.MountOptions{Credential: c.AddCredential(t, wire.CredentialArgs{Name: "b", Path: new("/b")})}).Dir
	return r
}

func (r *readers) ok(err error) {
	r.Helper()
	if err != nil {
		r.Fatal(err)
	}
}

func (r *readers) sh(script string) {
	r.Helper()
	cmd := exec.Command("sh", "-exc", `cd "$M"
		refused() { "$@" 2>&1 | grep -q 'Read-only file system'; }
		like() { for m in b "$B"; do test -z "$(rsync -naHAXci --delete "$1"/ "$m"/ 2>&1)"; done; }
		`+script)
	cmd.Env = append(os.Environ(), "M="+r.all, "B="+r.sub, "LC_ALL=C", "GIT_CONFIG_GLOBAL=/dev/null")
	if out, err := cmd.CombinedOutput(); err != nil {
		r.Fatalf("%v\n%s", err, out)
	}
}

func (r *readers) close() {
	r.ok(receive.Set(r.Context(), r.to, wire.MirrorSettings{}))
	var err error
	r.target, err = receive.Claim(r.Context(), r.to, false)
	r.ok(err)
}

type pausedSink struct {
	delta.Sink
	beforeEnd func()
}

func (s pausedSink) End(records uint64) error {
	s.beforeEnd()
	return s.Sink.End(records)
}

// send runs a script before the snapshot is complete.
func (r *readers) send(name, script string) {
	snap, err := r.from.CreateSnap(r.Context(), name)
	r.ok(err)
	sink := r.target.Receiver(r.Context(), r.options)
	defer sink.Close()
	_, err = send.Send(r.Context(), send.Job{Dir: r.from, Base: r.base, Snap: *snap}, pausedSink{sink, func() { r.sh(script) }})
	r.ok(err)
	r.base = snap
}

func TestProgramsReadAMirror(t *testing.T) {
	process.Need(t, "git", "rsync")
	const commit = "; git add .; git -c user.name=u -c user.email=u@example.org -c maintenance.auto=false commit -qm m"
	r := newReaders(t)
	r.close()
	r.sh("cd a; git init -q --template=; mkdir -p d/e; echo 1 >d/e/f; ln d/e/f link; ln -s d s; echo 1 >gone" + commit)
	r.send("one", `test -z "$(ls -A b)$(ls -A $B)"; test ! -e b/d`)
	r.sh(`like a; test ! -e b/new; test -z "$(git -C b/d status -s 2>&1)"; git -C $B fsck
		rsync -aH b/ copy; test copy/link -ef copy/d/e/f
		for m in $M/b $B; do
			cd $m; refused mkdir x; refused rm gone; refused touch d/e/f; refused chmod 0 .; refused mv d x
			cd d/e; ls $m/.snapshot/one/d/e; test "$(/bin/pwd)" = $m/d/e; test ../.. -ef $m
		done`)
	r.sh("cd a; chmod 750 .; echo 2 >>link; rm gone; mv d new" + commit)
	r.send("two", "like a/.snapshot/one")
	r.sh(`like a; test ! -e b/gone; test -z "$(git -C $B status -s 2>&1)"; test "$(echo $(ls b/.snapshot))" = 'one two'`)
	r.ok(r.target.Promote(t.Context(), 0))
	r.sh("like a; cd b; echo 3 >>link; grep 3 $B/new/e/f; mkdir $B/new/x" + commit)
}

func TestOpenFilesWhenADirectoryBecomesAMirror(t *testing.T) {
	r := newReaders(t)
	r.sh("mkdir b/d o; echo 1 >b/d/linked; ln b/d/linked o/1; ln b/d/linked o/2")
	f, err := os.Create(r.all + "/b/d/open")
	r.ok(err)
	defer f.Close()
	_, err = f.WriteString("buffered")
	r.ok(err)
	r.close()
	_, err = f.WriteString("late")
	for _, err := range []error{err, f.Truncate(0), f.Chmod(0)} {
		if !errors.Is(err, syscall.EROFS) {
			t.Errorf("got %v, want EROFS", err)
		}
	}
	r.sh(`test "$(cat b/d/open)" = buffered; refused touch b/d/x; refused cp b/d/open o/1; refused ln o/1 o/3
		refused mv o b/; grep 1 o/1; rm o/1; cp o/2 o/3; mv o/3 o/2`)
	r.ok(r.target.Promote(t.Context(), 0))
	r.sh("echo 2 >>b/d/linked; echo 2 >>b/d/open; touch b/d/x")
}

// A receiver overwrites a living file whose pages the mounts have kept, and gives it the size and mtime that it had.
func TestKeptPagesOfAReceivedFile(t *testing.T) {
	r := newReaders(t)
	r.close()
	r.sh("echo 1 >a/f; touch -d @1 a/f")
	r.send("one", "grep 1 a/f")
	r.ok(r.target.Promote(t.Context(), 0))
	r.sh("grep 1 b/f; grep 1 $B/f; ls -i b/f >number; echo 2 1<>a/f; touch -d @1 a/f")
	r.close()
	r.options.Rollback = true
	r.send("two", "grep 1 b/f")
	r.sh("grep 2 b/f")
	r.ok(r.target.Promote(t.Context(), 0))
	r.sh("ls -i b/f | cmp - number; grep 2 b/f; grep 2 $B/f")
}
