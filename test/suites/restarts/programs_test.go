package restarts

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/test/rig/process"
)

// appends has both mounts append to one file, with an fsync after every three writes. check verifies the synced lines.
func (b *bed) appends() (check func()) {
	var synced [2][]string
	for on := range b.mounts {
		b.repeat([]string{b.path(on, "log")}, os.O_WRONLY|os.O_APPEND, func(n int, f []*os.File) (err error) {
			var lines []string
			for i := 0; i < 3 && err == nil; i++ {
				lines = append(lines, fmt.Sprintf("%d.%011d.%d\n", on, n, i))
				_, err = f[0].WriteString(lines[i])
				time.Sleep(10 * time.Millisecond)
			}
			if err = cmp.Or(err, f[0].Sync()); err == nil {
				synced[on] = append(synced[on], lines...)
			}
			return err
		})
	}
	return func() {
		text, err := os.ReadFile(b.path(0, "log"))
		b.check(err)
		if b.crashes { // a lost append may leave a hole
			text = bytes.ReplaceAll(text, []byte{0}, nil)
		} else if at := bytes.IndexByte(text, 0); at >= 0 {
			b.t.Errorf("reloads have left zeros at %d", at)
		}
		times := map[string]int{}
		for line := range strings.Lines(string(text)) {
			if times[line]++; times[line] > 1 {
				b.t.Errorf("%q is doubled", line)
			}
		}
		for _, line := range append(synced[0], synced[1]...) {
			if times[line] == 0 {
				b.t.Errorf("%q was synced, and is lost", line)
			}
		}
	}
}

// cachedAppends makes appends that the kernel cuts in two. The other mount's appends must not come between the halves.
func (b *bed) cachedAppends() {
	const size, records = 3001, 4
	b.repeat([]string{b.path(0, "halves"), b.path(1, "halves")}, os.O_WRONLY, func(_ int, files []*os.File) error {
		errs := make(chan error)
		for on, f := range files {
			go func() {
				_, err := unix.FcntlInt(f.Fd(), unix.F_SETFL, unix.O_APPEND)
				for i := 0; i < records && err == nil; i++ {
					_, err = f.Write(bytes.Repeat([]byte{byte(1 + on*records + i)}, size))
				}
				errs <- err
			}()
		}
		failure := cmp.Or(<-errs, <-errs)
		text, err := os.ReadFile(files[0].Name())
		for record := range slices.Chunk(text, size) {
			if bytes.Count(record, record[:1]) != size {
				again, _ := os.ReadFile(files[0].Name())
				other, _ := os.ReadFile(files[1].Name())
				return fmt.Errorf("an append is torn in %d bytes, %v; then %v, and on the other mount %v",
					len(text), slices.Compact(text), slices.Compact(again), slices.Compact(other))
			}
		}
		return cmp.Or(failure, err, files[0].Truncate(0))
	})
}

func (b *bed) locks(on int, holders *atomic.Int32) {
	b.repeat([]string{b.path(on, "lock")}, os.O_RDWR, func(_ int, f []*os.File) error {
		flock := func(how int) (err error) {
			for err = unix.EINTR; err == unix.EINTR; {
				err = unix.Flock(int(f[0].Fd()), how)
			}
			return os.NewSyscallError("flock", err)
		}
		if err := flock(unix.LOCK_EX); err != nil {
			return err
		}
		if holders.Add(1) > 1 {
			b.t.Error("a lock was granted twice")
		}
		time.Sleep(100 * time.Millisecond)
		_, _ = unix.Fgetxattr(int(f[0].Fd()), "user.none", nil) // waits for the next worker
		holders.Add(-1)
		return flock(unix.LOCK_UN)
	})
}

// pages reads through the page cache what the other mount has written.
func (b *bed) pages(on int) {
	b.repeat([]string{b.path(1-on, "pages", on), b.path(on, "pages", on)}, os.O_RDWR, func(n int, f []*os.File) error {
		want, got := fmt.Appendf(nil, "%9000d", n), make([]byte, 9000)
		_, err := f[0].WriteAt(want, 0)
		if err = cmp.Or(err, f[0].Sync()); err == nil {
			_, err = f[1].ReadAt(got, 0)
		}
		if err == nil && !bytes.Equal(got, want) {
			return fmt.Errorf("mount %d reads %q after %d was written", on, bytes.TrimSpace(got), n)
		}
		return err
	})
}

// names checks that a mount sees the names that the other mount creates, changes and removes.
func (b *bed) names(on int) {
	b.check(os.Mkdir(b.path(on, "names", on), 0o755))
	b.repeat(nil, 0, func(n int, _ []*os.File) error {
		there, here := b.path(1-on, "names", on, "/", n), b.path(on, "names", on, "/", n)
		for _, step := range []struct {
			do   func() error
			want uint32
		}{
			{func() error { return nil }, 0}, {func() error { return os.Mkdir(there, 0o700) }, 0o700},
			{func() error { return os.Chmod(there, 0o711) }, 0o711}, {func() error { return unix.Rmdir(there) }, 0},
		} {
			if err := step.do(); err != nil {
				return err
			}
			var st unix.Stat_t
			if err := unix.Stat(here, &st); err != nil && !errors.Is(err, os.ErrNotExist) {
				return os.NewSyscallError("stat", err)
			} else if st.Mode&0o777 != step.want {
				return fmt.Errorf("%s has mode %o, not %o", here, st.Mode, step.want)
			}
			time.Sleep(20 * time.Millisecond)
		}
		return nil
	})
}

// unnamed reads a synced file that is unlinked but still open.
func (b *bed) unnamed(on int) {
	f, err1 := os.OpenFile(b.path(on, "unnamed", on), os.O_RDWR|os.O_CREATE|syscall.O_DIRECT, 0o600)
	want := bytes.Repeat([]byte("kept"), 1024)
	_, err2 := f.Write(want)
	b.check(cmp.Or(err1, err2, os.Remove(b.path(on, "unnamed", on)), f.Sync()))
	b.t.Cleanup(func() { b.check(f.Close()) })
	b.repeat(nil, 0, func(int, []*os.File) error {
		got := make([]byte, len(want))
		if _, err := f.ReadAt(got, 0); err != nil || bytes.Equal(got, want) {
			return err
		}
		return errors.New("the file without a name has changed")
	})
}

// database has SQLite insert through both mounts.
func (b *bed) database() (check func()) {
	process.Need(b.t, "sqlite3")
	sql := func(on int, text string) (string, error) {
		out, err := exec.Command("sqlite3", "-bail", "-cmd", ".timeout 100000", b.path(on, "db"), text).CombinedOutput()
		if bytes.Contains(out, []byte("I/O error")) || bytes.Contains(out, []byte("unable to open")) {
			err = syscall.EIO
		}
		if err != nil {
			return "", fmt.Errorf("sqlite3: %w: %s", err, out)
		}
		return string(out), nil
	}
	_, err := sql(0, "create table t (name text primary key, filler blob)")
	b.check(err)
	var committed [2][]string
	for on := range b.mounts {
		b.repeat(nil, 0, func(n int, _ []*os.File) error {
			name := fmt.Sprint(on, ".", n)
			time.Sleep(200 * time.Millisecond) // SQLite's locks are not fair
			_, err := sql(on, "insert into t values ('"+name+"', randomblob(3000))")
			if err == nil {
				committed[on] = append(committed[on], name)
			}
			return err
		})
	}
	return func() {
		out, err := sql(1, "pragma integrity_check; select name from t")
		if !strings.HasPrefix(out, "ok\n") {
			b.t.Fatalf("%v: %.300s", err, out)
		}
		for _, name := range append(committed[0], committed[1]...) {
			if !strings.Contains(out, "\n"+name+"\n") {
				b.t.Errorf("row %s was committed, and is lost", name)
			}
		}
	}
}
