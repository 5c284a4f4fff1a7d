package posix_test

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/test/rig"
	"github.com/varvefs/varve/test/stress/calls"
	"github.com/varvefs/varve/wire"
)

// visibleAndHidden runs a test on mounts that find their callers in /proc, and on mounts that do not.
func visibleAndHidden(t *testing.T, test func(t *testing.T, p pair, hidden bool)) {
	c := rig.Start(t, rig.Options{Servers: 1})
	for name, hidden := range map[string]bool{"visible": false, "hidden": true} {
		mount := func() string { return filepath.Join(c.MountWith(t, rig.MountOptions{OwnPIDs: hidden}).Dir, name) }
		p := pair{mount(), mount()}
		must(t, os.Mkdir(p.a, 0o777))
		must(t, os.Chmod(p.a, 0o777))
		t.Run(name, func(t *testing.T) { test(t, p, hidden) })
	}
}

// eachCall runs a test for each row of test/stress/calls that matches pattern, each on an empty file of its own.
func eachCall(t *testing.T, p pair, pattern string, test func(t *testing.T, r *calls.Row, a, b *calls.File)) {
	rows, err := calls.Select(pattern, "")
	if err != nil {
		t.Log(err) // this kernel supports none of the rows
		return
	}
	rows.Where(func(r *calls.Row) bool {
		return t.Run(r.Name, func(t *testing.T) {
			a, b := p.at(strings.ReplaceAll(r.Name, "/", " "))
			write(t, a, "")
			one := rows.Where(func(other *calls.Row) bool { return other == r })
			files := []*calls.File{one.File(a), one.File(b)}
			for _, f := range files {
				t.Cleanup(func() { must(t, f.Close()) })
				must(t, f.OpenAll())
			}
			test(t, r, files[0], files[1])
		})
	})
}

// The kernel follows a failed direct write with a truncation to its cached size. That must not cut off other mounts'
// data.
func TestFailedWriteCutsNothing(t *testing.T) {
	visibleAndHidden(t, func(t *testing.T, p pair, _ bool) {
		quota := wire.QuotaArgs{Of: wire.QuotaOfDir, Hard: map[string]*uint64{"length": new(uint64(calls.QuotaLength))}}
		dir := open(t, p.a, os.O_RDONLY)
		// If this fails, so does the request below.
		_ = unix.Fsetxattr(int(dir.Fd()), wire.ToolRouteXattr, []byte{1, 0, 0, 0, 0, 0, 0, 0}, 0)
		must(t, askMount(dir, wire.Tool{What: wire.AskSetQuota}, quota, &wire.QuotaInfo{}))
		eachCall(t, p, "EDQUOT|EFAULT", func(t *testing.T, r *calls.Row, a, b *calls.File) {
			must(t, appendText(b.Path, "synced", os.O_SYNC))
			_, err := a.Do(r, calls.Args{N: 4096})
			must(t, err)
			wantText(t, b.Path, "synced")

			stat(t, a.Path)
			must(t, os.Truncate(b.Path, 4))
			_, err = a.Do(r, calls.Args{Off: 4096, N: 4096})
			must(t, err)
			wantText(t, b.Path, "sync")
		})

		eachCall(t, p, "aio,EFAULT/O_DIRECT$", func(t *testing.T, r *calls.Row, a, b *calls.File) {
			const records = 200
			var appender sync.WaitGroup
			defer appender.Wait()
			log := open(t, b.Path, os.O_WRONLY|os.O_APPEND)
			for i := range records {
				if i%4 != 0 { // then the kernel's rollback names the size from just before the append
					must(t, unix.Stat(a.Path, new(unix.Stat_t)))
				}
				appender.Go(func() {
					if _, err := log.WriteString("r"); err != nil {
						t.Error(err)
					}
				})
				_, err := a.Do(r, calls.Args{N: 4096})
				must(t, err)
				appender.Wait()
			}
			wantText(t, b.Path, strings.Repeat("r", records))
		})

		// A stat raises the kernel's size after the write has read it.
		eachCall(t, p, "aio,EFAULT/O_DIRECT$", func(t *testing.T, r *calls.Row, a, b *calls.File) {
			const records = 300
			var others sync.WaitGroup
			var over atomic.Bool
			defer others.Wait()
			defer over.Store(true)
			others.Go(func() {
				for !over.Load() {
					if _, err := a.Do(r, calls.Args{N: 4096}); err != nil {
						t.Error(err)
						return
					}
				}
			})
			log := open(t, b.Path, os.O_WRONLY|os.O_APPEND)
			for i := range int64(records) {
				_, err := log.WriteString("r")
				must(t, err)
				want(t, "size", stat(t, a.Path).Size, i+1)
			}
		})

		// A program's own truncation to the kernel's cached size takes effect, also right after a failed write.
		a, b := p.at("cut")
		fd := int(open(t, a, os.O_CREATE|os.O_WRONLY|unix.O_DIRECT).Fd())
		for range 5 {
			must(t, appendText(b, "synced", os.O_SYNC))
			_, err := unix.Pwrite(fd, aligned(4096), 2*calls.QuotaLength)
			wantErrno(t, "a write beyond the quota", err, unix.EDQUOT)
			must(t, unix.Ftruncate(fd, 0))
			wantText(t, b, "")
		}
	})
}

// numbered returns a record in which each sector names its writer and its position.
func numbered(writer byte, size int) []byte {
	record := make([]byte, size)
	for i := 0; i+3 <= size; i += 512 {
		record[i], record[i+1], record[i+2] = writer, byte(i>>9), byte(i>>17)
	}
	return record
}

// appendTogether returns a test in which two mounts each append count records, and which checks what is stored.
func appendTogether(count, size int) func(t *testing.T, r *calls.Row, a, b *calls.File) {
	return func(t *testing.T, r *calls.Row, a, b *calls.File) {
		files, records := []*calls.File{a, b}, [][]byte{numbered(0, size), numbered(1, size)}
		add := func(w, times int) {
			for range times {
				if _, err := files[w].Do(r, calls.Args{N: int64(size), Data: records[w]}); err != nil {
					t.Error(err)
				}
			}
		}
		var all sync.WaitGroup
		all.Go(func() { add(0, count) })
		all.Go(func() { add(1, count) })
		all.Wait()
		want(t, "size", stat(t, a.Path).Size, int64(2*count*size))
		stored, got := open(t, a.Path, os.O_RDONLY|unix.O_DIRECT), aligned(size)
		for i := range 2 * count {
			_, err := stored.ReadAt(got, int64(i*size))
			if must(t, err); !bytes.Equal(got, records[got[0]%2]) {
				t.Fatalf("record %d is torn or shuffled", i)
			}
		}
		must(t, os.Truncate(a.Path, 0))
	}
}

// Appends stay whole, although the kernel splits them into several requests. The mount holds a file for appends up to 8
// MiB at a time, a limit that falls inside one of the large records.
func TestAppendsStayWhole(t *testing.T) {
	visibleAndHidden(t, func(t *testing.T, p pair, hidden bool) {
		eachCall(t, p, "^append/(write/(F_SETFL=)?|aio/)O_APPEND$", appendTogether(6, 3<<20+512))
		eachCall(t, p, "^append/(writev|aio|io_uring)-512/O_APPEND", appendTogether(12, 512*512))
		if !hidden {
			eachCall(t, p, "^append/RWF_APPEND-512/", appendTogether(12, 512*512))
		}
	})
}

// iocb is the kernel's struct on a little-endian machine.
type iocb struct {
	_         uint64
	_, flags  uint32
	opcode, _ uint16
	fd        uint32
	buffer    *byte
	size, off int64
	_         [2]uint64
}

// submit writes "a", "b" and so on with one io_submit(2), and waits for them.
func submit(t *testing.T, writes ...iocb) {
	t.Helper()
	var context uintptr
	if _, _, errno := unix.Syscall(unix.SYS_IO_SETUP, 8, uintptr(unsafe.Pointer(&context)), 0); errno != 0 {
		t.Skip("io_setup: ", errno)
	}
	defer func() { _, _, _ = unix.Syscall(unix.SYS_IO_DESTROY, context, 0, 0) }() // io_destroy waits for the writes
	var list []*iocb
	for i, w := range writes {
		w.opcode, w.buffer, w.size = 1, new(byte('a'+i)), 1 // IOCB_CMD_PWRITE
		list = append(list, &w)
	}
	list = append(list, nil) // the kernel stops there, and takes the others
	n, _, errno := unix.Syscall(unix.SYS_IO_SUBMIT, context, uintptr(len(list)), uintptr(unsafe.Pointer(&list[0])))
	if int(n) != len(writes) {
		t.Fatalf("io_submit has taken %d writes: %v", n, errno)
	}
}

// RWF_APPEND and RWF_NOAPPEND work, although a FUSE WRITE lacks the flags of pwritev2(2).
func TestAppendsByFlag(t *testing.T) {
	c := rig.Start(t, rig.Options{Servers: 1})
	p := pair{c.Mount(t), c.Mount(t)}
	eachCall(t, p, "^append/RWF_APPEND/", appendTogether(20, 4096))
	eachCall(t, p, "RWF_NOAPPEND", func(t *testing.T, r *calls.Row, a, b *calls.File) {
		old, head := strings.Repeat("o", 4096), strings.Repeat("h", 4096)
		must(t, appendText(b.Path, old+old, 0)) // the other kernel would append at 0
		_, err := a.Do(r, calls.Args{N: 4096, Data: []byte(head)})
		must(t, err)
		wantText(t, b.Path, head+old)
	})
	t.Run("NoAppendAtTheOldEnd", func(t *testing.T) {
		a, b := p.at("lagging")
		write(t, a, "")
		f := open(t, a, os.O_WRONLY|os.O_APPEND)
		must(t, appendText(b, "bbbb", os.O_APPEND))
		_, err := f.WriteString("a") // this kernel's size is now 1
		must(t, err)
		_, err = unix.Pwritev2(int(f.Fd()), [][]byte{[]byte("!")}, 1, unix.RWF_NOAPPEND)
		if errors.Is(err, unix.EOPNOTSUPP) {
			t.Skip("RWF_NOAPPEND needs Linux 6.9")
		}
		must(t, err)
		wantText(t, b, "b!bba")
	})
	t.Run("BesideAnotherWriteOfTheBatch", func(t *testing.T) {
		a, b := p.at("batch")
		write(t, a, "0123")
		f, log := open(t, a, os.O_RDWR), open(t, filepath.Join(t.TempDir(), "log"), os.O_WRONLY|os.O_CREATE)
		must(t, appendText(b, "bb", os.O_APPEND))
		submit(t, iocb{fd: uint32(f.Fd()), off: 1}, iocb{fd: uint32(log.Fd()), flags: unix.RWF_APPEND})
		wantText(t, b, "0a23bb")
		submit(t, iocb{fd: uint32(f.Fd())}, iocb{fd: uint32(f.Fd())}, iocb{fd: uint32(log.Fd()), flags: unix.RWF_APPEND})
		must(t, appendText(b, "b", os.O_APPEND))
		submit(t, iocb{fd: uint32(f.Fd()), off: 2}, iocb{fd: uint32(f.Fd()), flags: unix.RWF_APPEND})
		wantText(t, b, "baa3bbbb")
	})
	// The mount cannot see a write by io_uring in /proc.
	eachCall(t, p, "^write/io_uring/O_RDWR$", func(t *testing.T, r *calls.Row, a, b *calls.File) {
		fd, err := a.Fd()
		must(t, err)
		must(t, appendText(b.Path, "bbbb", os.O_APPEND))
		_, err = a.Do(r, calls.Args{N: 1, Data: []byte("a")})
		must(t, err)
		_, err = unix.Pwritev2(fd, [][]byte{[]byte("!")}, 0, unix.RWF_APPEND)
		must(t, err)
		wantText(t, b.Path, "abbb!")
	})
	t.Run("AfterWritesAtTheOldEnd", func(t *testing.T) {
		a, b := p.at("followed")
		write(t, a, "a")
		f := open(t, a, os.O_WRONLY)
		must(t, appendText(b, strings.Repeat("b", 60), os.O_APPEND))
		for off := range int64(50) {
			_, err := f.WriteAt([]byte("a"), off)
			must(t, err)
		}
		_, err := unix.Pwritev2(int(f.Fd()), [][]byte{[]byte("!")}, 0, unix.RWF_APPEND)
		must(t, err)
		wantText(t, b, strings.Repeat("a", 50)+strings.Repeat("b", 11)+"!")
	})
	t.Run("BesideAnotherWriter", func(t *testing.T) {
		const turns, far = 100, 64 << 20
		a, b := p.at("shared")
		write(t, a, "")
		f, g := open(t, a, os.O_WRONLY), open(t, b, os.O_WRONLY)
		for off := range int64(turns) {
			_, err := g.WriteAt([]byte("b"), far+off)
			must(t, err)
			_, err = f.WriteAt([]byte("a"), off)
			must(t, err)
		}
		_, err := unix.Pwritev2(int(f.Fd()), [][]byte{[]byte("!")}, 0, unix.RWF_APPEND)
		must(t, err)
		want(t, "size", stat(t, b).Size, far+turns+1)
	})
	t.Run("AfterOverwrites", func(t *testing.T) {
		a, b := p.at("mixed")
		write(t, a, "head ")
		f := open(t, a, os.O_WRONLY)
		must(t, appendText(b, "b ", os.O_APPEND))
		for range 50 {
			_, err := f.WriteAt([]byte("HEAD"), 0)
			must(t, err)
		}
		_, err := unix.Pwritev2(int(f.Fd()), [][]byte{[]byte("a")}, 0, unix.RWF_APPEND)
		must(t, err)
		wantText(t, b, "HEAD b a")
	})
}
