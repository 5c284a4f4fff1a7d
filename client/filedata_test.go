package client

import (
	"fmt"
	"reflect"
	"syscall"
	"testing"
	"unsafe"

	"github.com/varvefs/varve/inode"
)

// shrunk waits until a closed file is committed, and has only its node.
func shrunk(t *testing.T, c *Client, ino inode.Ino) {
	t.Helper()
	eventually(t, "the closed file has no fileData", func() (gone bool) {
		c.candidates(func(*node) bool { return false })
		c.withNode(ino, func(n *node) { gone = n.data == nil })
		return gone
	})
}

// reachable adds up the bytes of all that a value refers to, but for the client.
func reachable(v reflect.Value, seen map[unsafe.Pointer]bool) (size int) {
	switch v.Kind() {
	case reflect.Pointer:
		if v.IsNil() || seen[v.UnsafePointer()] {
			return 0
		}
		seen[v.UnsafePointer()] = true
		return int(v.Type().Elem().Size()) + reachable(v.Elem(), seen)
	case reflect.Interface:
		return reachable(v.Elem(), seen)
	case reflect.String:
		return v.Len()
	case reflect.Slice:
		size = v.Cap() * int(v.Type().Elem().Size())
		for i := range v.Len() {
			size += reachable(v.Index(i), seen)
		}
	case reflect.Map:
		if !v.IsNil() {
			size = max(v.Len(), 8) * int(v.Type().Key().Size()+v.Type().Elem().Size())
		}
	case reflect.Struct:
		for i := range v.NumField() {
			switch v.Type().Field(i).Name {
			case "c", "m", "cfg", "budget", "Links", "caps", "attr", "known", "life": // shared, or within the node
			default:
				size += reachable(v.Field(i), seen)
			}
		}
	}
	return size
}

// TestBytesOfACachedFile has the figure of docs/operating/sizing.md.
func TestBytesOfACachedFile(t *testing.T) {
	const sizeClass, most = 768 - 8, 1300 // the allocator adds a header
	if size := unsafe.Sizeof(node{}); size > sizeClass {
		t.Errorf("a node has %d bytes, more than %d", size, sizeClass)
	}
	writer, looker := startLongLeased(t, 2).connectTwo()
	f := create(t, writer, "small")
	write(t, f, []byte("text"), 0)
	noError(t, f.Close())
	shrunk(t, writer, f.Ino())
	_, err := looker.Lookup(bg, looker.Root(), "small")
	noError(t, err)
	for how, c := range map[string]*Client{"written": writer, "looked up": looker} {
		c.withNode(f.Ino(), func(n *node) {
			size := reachable(reflect.ValueOf(n), map[unsafe.Pointer]bool{})
			if t.Logf("%s: %d bytes, %d in the node", how, size, unsafe.Sizeof(*n)); size > most {
				t.Errorf("a file that was %s takes %d bytes", how, size)
			}
		})
	}
}

func TestShrunkFileKeepsItsBytesAndStaysCoherent(t *testing.T) {
	a, b := startLongLeased(t, 2).connectTwo()
	f := create(t, a, "small")
	write(t, f, []byte("first"), 0)
	noError(t, f.Close())
	check := func(c *Client, want string) {
		t.Helper()
		shrunk(t, c, f.Ino())
		g := open(t, c, "small")
		defer g.Close()
		if got := read(t, g, 0, 100); string(got) != want {
			t.Fatalf("%q, want %q", got, want)
		}
	}
	if check(a, "first"); a.count("block_hits") == 0 {
		t.Error("the written bytes were not kept")
	}
	for i, c := range []*Client{b, a, a, b} {
		shrunk(t, a, f.Ino())
		g, err := c.OpenFile(bg, f.Ino(), syscall.O_RDWR)
		noError(t, err)
		text := fmt.Sprint("text", i)
		write(t, g, []byte(text), 0)
		noError(t, g.Close())
		check(a, text)
		check(b, text)
	}
}
