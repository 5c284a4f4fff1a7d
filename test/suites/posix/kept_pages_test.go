package posix_test

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"testing"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/test/rig"
	"github.com/varvefs/varve/wire"
)

const keptSize = 1 << 20 // copy_file_range shares chunks from this size on

// keptFile is a file that mount b has read, and mount a changes.
type keptFile struct {
	*testing.T
	a, b   string
	open   *os.File // on b; nil: it is closed
	mapped []byte   // on b, without a descriptor; or nil
}

var keptStates = []string{"closed", "open", "mapped"}

// newKeptFile returns a file whose cached pages on mount b have outlived changes of its names and attributes on mount
// a.
func newKeptFile(t *testing.T, p pair, name, state string) *keptFile {
	k := &keptFile{T: t}
	k.a, k.b = p.at(name + " " + state + "/f")
	must(t, os.Mkdir(filepath.Dir(k.a), 0o755))
	must(t, os.WriteFile(k.a, noise(1, keptSize), 0o644))
	switch state {
	case "open":
		k.open = open(t, k.b, os.O_RDONLY)
	case "mapped":
		f := open(t, k.b, os.O_RDONLY)
		k.mapped = mapPage(t, f, 0, unix.PROT_READ)
		must(t, f.Close())
	}
	for try := 0; try == 0 || !k.resident(); try++ { // the kernel may evict a page at any time
		if try == 10 {
			t.Fatalf("%s loses its pages though no byte has changed", k.b)
		}
		k.check()
		k.copyRange(k.a, k.a+".copy", keptSize)
		must(t, os.Link(k.a, k.a+".link"))
		must(t, os.Rename(k.a+".link", k.a+".moved"))
		must(t, os.Remove(k.a+".moved"))
		must(t, unix.Setxattr(k.a, "user.x", []byte("x"), 0))
	}
	must(t, os.Chmod(k.a, 0o600)) // revokes b's capability R
	return k
}

// resident reports whether a new open on b finds the first page cached.
func (k *keptFile) resident() bool {
	f := open(k, k.b, os.O_RDONLY)
	defer f.Close()
	memory, err := unix.Mmap(int(f.Fd()), 0, 1, unix.PROT_READ, unix.MAP_SHARED)
	must(k, err)
	defer func() { must(k, unix.Munmap(memory)) }()
	return resident(memory)
}

// resident reports whether the first page of a mapping is cached.
func resident(memory []byte) bool {
	var cached [1]byte
	_, _, _ = unix.Syscall(unix.SYS_MINCORE, uintptr(unsafe.Pointer(&memory[0])), 1, uintptr(unsafe.Pointer(&cached)))
	return cached[0]&1 != 0
}

func (k *keptFile) copyRange(from, to string, size int) {
	in, out := open(k, from, os.O_RDONLY), open(k, to, os.O_WRONLY|os.O_CREATE)
	n, err := unix.CopyFileRange(int(in.Fd()), nil, int(out.Fd()), nil, size, 0)
	must(k, err)
	want(k.T, "bytes copied", n, size)
	must(k, in.Close())
	must(k, out.Close())
}

// other makes a file with different bytes.
func (k *keptFile) other() string {
	must(k, os.WriteFile(k.a+".other", noise(2, keptSize), 0o644))
	return k.a + ".other"
}

// check compares the file on mount b with that on a, first by the calls that b's kernel answers from its cache. It
// returns the bytes.
func (k *keptFile) check() []byte {
	k.Helper()
	direct, right := open(k, k.a, os.O_RDONLY|unix.O_DIRECT), aligned(keptSize)
	_, err := io.ReadFull(direct, right)
	must(k, err)
	must(k, direct.Close())
	seen := bytes.Clone(k.mapped)
	if k.open != nil {
		seen = make([]byte, keptSize)
		_, err = k.open.ReadAt(seen, 0)
		must(k, err)
	}
	again, err := os.ReadFile(k.b)
	if must(k, err); !bytes.HasPrefix(right, seen) || !bytes.Equal(right, again) {
		k.Fatalf("%s shows stale bytes", k.b)
	}
	return right
}

func (k *keptFile) overwrite() {
	f := open(k, k.a, os.O_WRONLY)
	_, err := f.WriteString("new")
	must(k, err)
	must(k, f.Close())
}

// waysToChange are ways to change a file's bytes that leave its size as it is.
var waysToChange = map[string]func(*keptFile){
	"write": (*keptFile).overwrite,
	"truncate": func(k *keptFile) {
		must(k, os.Truncate(k.a, 10))
		must(k, os.Truncate(k.a, keptSize))
	},
	"punch": func(k *keptFile) {
		must(k, unix.Fallocate(int(open(k, k.a, os.O_WRONLY).Fd()), unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, 0, 8192))
	},
	"store": func(k *keptFile) {
		memory := mapPage(k.T, open(k, k.a, os.O_RDWR), 0, unix.PROT_READ|unix.PROT_WRITE)
		memory[0]++
		must(k, unix.Msync(memory, unix.MS_SYNC))
	},
	"copy":  func(k *keptFile) { k.copyRange(k.other(), k.a, 100) },
	"clone": func(k *keptFile) { k.copyRange(k.other(), k.a, keptSize) },
}

func TestKeptPages(t *testing.T) {
	t.Parallel()
	c := rig.Start(t, rig.Options{Servers: 1})
	p := pair{c.Mount(t), c.Mount(t)}
	for name, change := range waysToChange {
		for _, state := range keptStates {
			t.Run(fmt.Sprint(name, "/", state), func(t *testing.T) {
				k := newKeptFile(t, p, name, state)
				before, err := os.Stat(k.a)
				must(t, err)
				change(k)
				must(t, os.Chtimes(k.a, time.Time{}, before.ModTime()))
				want(t, "the bytes are the old ones", bytes.Equal(k.check(), noise(1, keptSize)), false)
			})
		}
	}
	t.Run("restore", func(t *testing.T) {
		k := newKeptFile(t, p, "restore", "closed")
		dir := filepath.Dir(k.a)
		takeSnap(t, dir, "s")
		k.overwrite()
		k.check()
		args := wire.CopyArgs{Name: ".", Replace: true, Some: true, Names: []string{"f"}, Time: time.Now().UnixNano()}
		_, err := target(t, dir).CopyTree(t.Context(), target(t, dir+"/.snapshot/s"), args)
		must(t, err)
		want(t, "the bytes are the old ones", bytes.Equal(k.check(), noise(1, keptSize)), true)
	})
	t.Run("failover", func(t *testing.T) {
		files := keptInEachState(t, p, "failover")
		c.KillMaster()
		c.StartMaster()
		for _, k := range files {
			k.overwrite()
			k.check()
		}
	})
	t.Run("repair", func(t *testing.T) { testKeptPagesOfLostChunks(t, c, p) })
}

func keptInEachState(t *testing.T, p pair, name string) (files []*keptFile) {
	for _, state := range keptStates {
		files = append(files, newKeptFile(t, p, name, state))
	}
	return files
}

func testKeptPagesOfLostChunks(t *testing.T, c *rig.Cluster, p pair) {
	files, lost := keptInEachState(t, p, "repair"), c.Status().Servers[0].ID
	c.KillServer(0)
	tool, err := c.Admin()
	must(t, err)
	defer tool.Close()
	rig.Eventually(t, "the chunkserver is forgotten", func() bool {
		_, err := tool.ForgetServer(t.Context(), lost, true)
		return err == nil
	})
	for _, k := range files {
		at := target(t, k.a)
		rig.Eventually(t, "the file is repaired", func() bool {
			_, err := at.Repair(t.Context())
			return err == nil
		})
		want(t, "the file has only zeros", bytes.Equal(k.check(), make([]byte, keptSize)), true)
	}
}
