package gateways

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/test/rig/latency"
	"github.com/varvefs/varve/test/rig/process"
)

// samba is an smbd with the manual's configuration. Its users are daemon, who owns the share, and bin.
type samba struct {
	*site
	root string // stands in for the manual's /mnt/varve
	conf string
	port int
}

// startSamba starts smbd on a mount of its own, so that $M acts as another host's mount. lines are added to the share's
// configuration.
func startSamba(t *testing.T, lines ...string) samba {
	s := startSite(t)
	s.sh(`varve client add smb --path / --out smb.credential`)
	return s.samba(s.mount("gateway", "--credential", s.work+"/smb.credential"), 445, lines...)
}

func (s *site) samba(root string, port int, lines ...string) samba {
	s.t.Helper()
	process.Need(s.t, "smbd", "smbclient")
	name := fmt.Sprint("smbd", port)
	state := filepath.Join(s.work, name)
	b := samba{s, root, state + "/smb.conf", port}
	conf := fmt.Sprintf("[global]\nsmb ports = %d\n", port)
	for dir := range strings.SplitSeq("private dir,lock dir,state directory,cache directory,pid directory,ncalrpc dir", ",") {
		conf += dir + " = " + state + "\n"
	}
	conf += strings.ReplaceAll(recipe(s.t, "operating/smb.md", "[global]"), "/mnt/varve", root) + strings.Join(lines, "\n")
	s.must(errors.Join(os.Mkdir(state, 0o755), os.WriteFile(b.conf, []byte(conf), 0o644)))
	s.sh(`install -d -o daemon -g daemon ` + root + `/projects
		for user in daemon bin; do printf 'secret\nsecret\n' | smbpasswd -c ` + b.conf + ` -s -a $user; done`)
	s.background(name, exec.Command("smbd", "--foreground", "--no-process-group", "--debug-stdout", "-l", state, "-s", b.conf))
	s.must(s.Await(time.Minute, "smbd listens", func() bool {
		conn, err := net.Dial("tcp", fmt.Sprint("127.0.0.1:", port))
		return err == nil && conn.Close() == nil
	}))
	return b
}

// words returns shell definitions: smb COMMANDS [USER], and $P, the share's directory on the other mount.
func (b samba) words() string {
	return fmt.Sprintf(`P=$M/projects; share="-s %s //127.0.0.1/projects"
		smb() { smbclient $share -p %d -U "${2:-daemon}%%secret" -c "$1"; }`+"\n", b.conf, b.port)
}

func (b samba) sh(text string) string {
	b.t.Helper()
	return b.site.sh(b.words() + text)
}

func (b samba) dial() *smbConn {
	b.t.Helper()
	return b.dialSMB(b.port, "projects")
}

// linux opens a file of the share directly, on the mount that smbd does not use.
func (b samba) linux(name string) *os.File {
	b.t.Helper()
	f, err := os.OpenFile(filepath.Join(b.mnt, "projects", name), os.O_RDWR, 0)
	b.must(err)
	b.t.Cleanup(func() { _ = f.Close() })
	return f
}

func (b samba) wantError(what string, got, want error) {
	b.t.Helper()
	if !errors.Is(got, want) {
		b.t.Errorf("%s: %v, want %v", what, got, want)
	}
}

func lockRange(f *os.File, kind int16, offset, length int64) error {
	return unix.FcntlFlock(f.Fd(), unix.F_SETLK, &unix.Flock_t{Type: kind, Start: offset, Len: length})
}

func TestSMBAcrossFailoverAndReload(t *testing.T) {
	b := startSamba(t)
	held := b.dial().open("held")
	b.must(errors.Join(held.lock(lockExclusive, 0, 10), held.write("before", 0)))

	put := b.script(t.Context(), b.words()+`tee sent | smb 'put - stream'`)
	stream, err := put.StdinPipe()
	b.must(err)
	var out strings.Builder
	put.Stdout, put.Stderr = &out, &out
	b.must(put.Start())
	stop, sent := make(chan struct{}), make(chan error, 1)
	go func() {
		random, piece := rand.NewChaCha8([32]byte{}), make([]byte, 256<<10)
		for {
			_, _ = random.Read(piece)
			_, err := stream.Write(piece)
			select {
			case <-stop:
				sent <- errors.Join(err, stream.Close())
				return
			case <-time.After(20 * time.Millisecond):
			}
		}
	}()
	for _, event := range []func(){b.failover, func() { b.reload(b.root) }, func() { close(stop) }} {
		b.sh(`size() { stat -c %s $P/stream 2>/dev/null || echo 0; }; was=$(size); until (($(size) > was)); do sleep .1; done`)
		event()
	}
	if err := errors.Join(<-sent, put.Wait()); err != nil {
		t.Fatalf("%v\n%s", err, &out)
	}
	b.wantError("a lock from Linux", lockRange(b.linux("held"), unix.F_WRLCK, 0, 1), unix.EAGAIN)
	b.must(errors.Join(held.write(", after", 6), held.flush(), held.close()))
	b.sh(`cmp sent $P/stream; smb 'get stream back'; cmp sent back; [ "$(cat $P/held)" = 'before, after' ]`)
}

func TestSMBFlushIsDurable(t *testing.T) {
	b := startSamba(t)
	f := b.dial().open("file")
	b.must(errors.Join(f.write("flushed", 0), f.flush(), b.Kill("")))
	b.up()
	b.sh(`[ "$(cat $P/file)" = flushed ]`)
}

func TestSMBIsCoherent(t *testing.T) {
	b := startSamba(t)
	c := b.dial()
	f, linux := c.open("file"), b.linux("file")
	if c.leases || f.oplock {
		t.Errorf("a client may cache: leases %v, oplock %v", c.leases, f.oplock)
	}
	for i := range 50 {
		want := strings.Repeat(fmt.Sprint(i), 1+i*37%50) // the file grows and shrinks
		_, err := linux.WriteAt([]byte(want), 0)
		b.must(errors.Join(err, linux.Truncate(int64(len(want)))))
		if got, err := f.read(); got != want {
			t.Fatalf("SMB reads %q, %v; want %q", got, err, want)
		}
		b.must(f.write("smb", uint64(len(want)-1)))
		got := make([]byte, 4096)
		if n, _ := linux.ReadAt(got, 0); string(got[:n]) != want[:len(want)-1]+"smb" {
			t.Fatalf("Linux reads %q after a write at the end of %q", got[:n], want)
		}
	}
	b.sh(`echo smb > local; smb 'mkdir dir; put local dir/Report; rename dir/Report dir/Final'; cmp local $P/dir/Final
		echo linux > $P/dir/new; mv $P/dir/new $P/dir/Final; smb 'get DIR/final got'; grep linux got
		rm $P/dir/Final; fails smb 'get dir/Final got'; echo odd > "$P/dir/a:b?"; smb 'ls dir/a*'`)

	// One smbd keeps working in a directory that the other mount moves and replaces.
	inside := c.open(`dir\inside`)
	b.sh(`mv $P/dir $P/moved; install -d -o daemon $P/dir`)
	b.must(errors.Join(inside.write("1", 0), inside.close(), c.open(`moved\inside`).write("2", 1), c.open(`dir\inside`).write("3", 0)))
	b.sh(`[ $(cat $P/moved/inside) = 12 ]; [ $(cat $P/dir/inside) = 3 ]`)
}

func TestSMBLocks(t *testing.T) {
	b := startSamba(t)
	second := b.samba(b.mount("second"), 446)
	f, far, linux := b.dial().open("file"), second.dial().open("file"), b.linux("file")

	b.must(f.lock(lockExclusive, 10, 10))
	b.wantError("Linux locks what SMB has", lockRange(linux, unix.F_RDLCK, 19, 1), unix.EAGAIN)
	b.wantError("a second server locks it", far.lock(lockExclusive, 19, 1), ntLockNotGranted)
	b.wantError("a second server writes it", far.write("x", 19), ntLockConflict)
	b.must(errors.Join(lockRange(linux, unix.F_WRLCK, 20, 10), unix.Flock(int(linux.Fd()), unix.LOCK_EX|unix.LOCK_NB)))

	b.wantError("SMB locks what Linux has", f.lock(lockExclusive, 29, 1), ntLockNotGranted)
	b.wantError("SMB writes it", f.write("x", 29), ntLockConflict)
	b.must(f.write("x", 30))
	b.sh(`fails smb 'get file got' 2>&1 | grep FILE_LOCK_CONFLICT`)

	b.must(errors.Join(f.lock(lockFree, 10, 10), lockRange(linux, unix.F_WRLCK, 10, 10), lockRange(linux, unix.F_UNLCK, 0, 0)))
	b.must(errors.Join(far.lock(lockExclusive, 0, 40), far.close()))
	b.must(b.Await(time.Minute, "a close frees locks", func() bool { return lockRange(linux, unix.F_WRLCK, 0, 0) == nil }))

	// Share modes hold on one server only.
	_, err := b.dial().tryOpen("mine", shareNothing)
	b.must(err)
	_, err = b.dial().tryOpen("mine", shareAll)
	b.wantError("an open against a share mode", err, ntSharingViolation)
	second.dial().open("mine")
	b.linux("mine")
}

// The manual turns oplocks off, and warns of notifications, because the kernel reports only what its own mount does.
func TestSMBHearsOnlyItsOwnMount(t *testing.T) {
	b := startSamba(t, "oplocks = yes", "kernel oplocks = yes")
	f := b.dial().open("file")
	b.sh(`echo far > $P/file`)
	if _, err := f.read(); err != nil || !f.oplock || f.breaks > 0 {
		t.Errorf("%v; oplock: %v, breaks: %d", err, f.oplock, f.breaks)
	}
	_, err := os.OpenFile(b.root+"/projects/file", os.O_WRONLY|syscall.O_NONBLOCK, 0)
	b.wantError("an open on Samba's own mount", err, unix.EWOULDBLOCK)
	b.must(f.close())

	b.sh(`stdbuf -oL smbclient $share -U daemon%secret -c 'notify /' > heard & trap "kill $!" EXIT
		near() { until grep -q $1 heard; do touch ` + b.root + `/projects/$1; sleep .1; done; }
		near first; touch $P/far; near last; fails grep far heard`)
}

func TestSMBACLs(t *testing.T) {
	for name, lines := range map[string][]string{"posix": nil, "windows": {"vfs objects = catia fruit streams_xattr shadow_copy2 acl_xattr"}} {
		t.Run(name, func(t *testing.T) {
			startSamba(t, lines...).sh(`as_bin() { setpriv --reuid bin --regid bin --clear-groups "$@"; }
				echo text > local; smb 'put local file'; chmod o= $P/file; fails smb 'get file got' bin
				setfacl -m u:bin:r $P/file; smb 'get file got' bin; fails smb 'put local file' bin
				setfacl -x u:bin $P/file; fails smb 'get file got' bin; fails as_bin cat $P/file

				smbcacls $share file -U daemon%secret --add ACL:bin:ALLOWED/0/CHANGE
				getfacl $P/file | grep user:bin:rw; as_bin tee $P/file < local; smb 'put local file' bin
				setfacl -m u:bin:- $P/file; fails smb 'get file got' bin

				smb 'mkdir team'; setfacl -m u:bin:rwx,d:u:bin:rwx $P/team; smb 'mkdir team/sub; put local team/sub/file'
				as_bin tee $P/team/sub/file < local; smb 'put local team/sub/file; put local team/sub/new' bin
				[ $(stat -c %U $P/team/sub/new) = bin ]`)
		})
	}
}

func TestSMBPreviousVersions(t *testing.T) {
	startSamba(t).sh(`mkdir $P/film; echo old > $P/film/cut; echo gone > $P/film/draft; chown -R daemon $P
		command varve snap create $P; echo newer > $P/film/cut; rm $P/film/draft
		smb 'allinfo film/cut' | tee info; version=$(grep ^@GMT info)
		smb "get $version/film/cut old; get film/cut new; get $version/film/draft removed; ls $version/film/*" | grep ' draft '
		[ "$(cat old new removed)" = $'old\nnewer\ngone' ]
		fails smb "put new $version/film/cut"`)
}

// Each home or project can have a schedule of its own. Names that are times differ only after a second.
func TestSMBPreviousVersionsAboveAndBelowTheShare(t *testing.T) {
	startSamba(t).sh(`mkdir -p $P/film/scene $P/film/dropped; echo gone > $P/film/dropped/take; chown -R daemon $P
		for root in $M $P $P/film; do
			basename $root > $P/film/scene/cut; last=$(command varve snap create $root); sleep 1
		done
		echo new > $P/film/scene/cut; rm -r $P/film/dropped
		for version in $(smb 'allinfo film/scene/cut' | grep ^@GMT); do smb "get $version/film/scene/cut cut"; cat cut >> all; done
		[ "$(cat all)" = $'film\nprojects\nmnt' ]

		# The manual's ways around the faults of Samba.
		smb 'ls film/.snapshot/*' | grep " $last "; smb "ls film/.snapshot/$last/*" | grep ' dropped '
		smb "get film/.snapshot/$last/dropped/take one; mkdir film/dropped; get $version/film/dropped/take two"
		[ "$(cat one two)" = $'gone\ngone' ]`)
}

func TestSMBStreams(t *testing.T) {
	startSamba(t).sh(`head -c 65000 /dev/urandom > tag; head -c 65536 /dev/urandom > long; head -c 3M /dev/urandom > fork
		smb 'put tag file; put tag file:one; put tag file:two; put fork file:AFP_Resource'
		fails smb 'put tag file:three'; fails smb 'put long other:one'
		smb 'get file:one one; get file:two two; get file:AFP_Resource back'; cmp tag one; cmp tag two; cmp fork back
		getfattr $P/file | grep DosStream.one; smb 'rename file renamed'; [ -s $P/._renamed ]`)
}

// Fifty new files of 4 KiB in a directory of 10,000, in turn with the file system of TMPDIR.
func TestSMBNewFiles(t *testing.T) {
	const rounds, files = 5, 50
	sensitive := []string{"[sensitive]", "copy = projects", "case sensitive = yes"}
	b := startSamba(t, sensitive...)
	servers := []samba{b, b.samba(b.work+"/local", 446, sensitive...)}
	for _, s := range servers {
		s.sh(`cd ` + s.root + `/projects; install -d -o daemon photos; seq -f photos/IMG_%g.jpg 10000 | xargs touch; sync ..`)
	}
	for _, share := range []string{"projects", "sensitive"} {
		var took [2][rounds]time.Duration
		for round := range rounds {
			for i, s := range servers {
				c, begun := s.dialSMB(s.port, share), time.Now()
				for n := range files {
					f := c.open(fmt.Sprintf(`photos\%s-%d-%d.jpg`, share, round, n))
					b.must(errors.Join(f.write(strings.Repeat("x", 4096), 0), f.close()))
				}
				took[i][round] = time.Since(begun).Round(time.Millisecond)
			}
		}
		varve, local := slices.Sorted(slices.Values(took[0][:]))[rounds/2], slices.Sorted(slices.Values(took[1][:]))[rounds/2]
		t.Logf("%s: Varve %v, local %v, %.1f times; all rounds: %v", share, varve, local, float64(varve)/float64(local), took)
		if share == "projects" && varve > latency.Bound(3*local) {
			t.Error("Varve takes more than three times as long")
		}
	}
}
