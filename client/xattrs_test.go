package client

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// The mount acknowledges no attribute that the master then refuses.
func TestAcknowledgedXattrsAreStored(t *testing.T) {
	cl := startCluster(t, 1, false)
	c, other := cl.confined(cl.credentialFor("tenant"), nil), cl.connect(nil)
	alone(t, c, "d")
	for size, fit := range map[int]int{0: 256, 2000: 64} {
		f := create(t, c, fmt.Sprint("f", size))
		for i := range fit + 1 {
			err := c.SetXattr(bg, f.Ino(), fmt.Sprint("user.", i), make([]byte, size), 0, false)
			if i < fit && err != nil || i == fit && !errors.Is(err, status.NoSpace) {
				t.Fatalf("attribute %d of %d bytes: %v", i, size, err)
			}
		}
		if _, err := other.GetXattr(bg, f.Ino(), fmt.Sprint("user.", fit-1)); err != nil {
			t.Error(err)
		}
		_ = f.Close()
	}
}

// One request brings the small values and tells what is absent. Further values cost one each, and later changes show.
func TestXattrsComeWithTheList(t *testing.T) {
	cl := startCluster(t, 1, false)
	maker, c := cl.connect(nil), cl.connect(nil)
	for name, row := range map[string]struct {
		sizes []int
		want  uint64
	}{
		"small":   {[]int{30, 0, 200}, 1},
		"a large": {[]int{30, 1100, 200}, 2}, // it would double what the inode takes in the cache
		"much":    {[]int{700, 700, 200}, 2},
		"many":    {slices.Repeat([]int{10}, 18), 3},
	} {
		f := create(t, maker, name)
		key := func(i int) string { return fmt.Sprintf("user.%02d", i) }
		value := func(i int) []byte { return bytes.Repeat([]byte{byte(i + 1)}, row.sizes[i]) }
		for i := range row.sizes {
			noError(t, maker.SetXattr(bg, f.Ino(), key(i), value(i), 0, false))
		}
		noError(t, f.Close())
		attr(t, c, f.Ino())
		requests := requestsOf(c, func() {
			for i := range len(row.sizes) + 10 {
				got, err := c.GetXattr(bg, f.Ino(), key(i))
				if there := i < len(row.sizes); there && (err != nil || !bytes.Equal(got, value(i))) || !there && !errors.Is(err, status.NoAttr) {
					t.Errorf("%s: attribute %d has %d bytes: %v", name, i, len(got), err)
				}
			}
		})
		if requests != row.want {
			t.Errorf("%s: %d requests, want %d", name, requests, row.want)
		}
		noError(t, maker.SetXattr(bg, f.Ino(), key(2), []byte("new"), 0, false))
		if got, err := c.GetXattr(bg, f.Ino(), key(2)); string(got) != "new" {
			t.Errorf("%s: after a change %q: %v", name, got, err)
		}
	}
}

// A program that sets an attribute and reads it back costs one request for that, however many the file has.
func TestXattrIsReadBackWithOneRequest(t *testing.T) {
	cl := startCluster(t, 1, false)
	maker, c := cl.connect(nil), cl.connect(nil)
	for _, count := range []int{3, 16, 40} {
		f := create(t, maker, fmt.Sprint(count))
		for i := range count {
			noError(t, maker.SetXattr(bg, f.Ino(), fmt.Sprint("user.", i), []byte("old"), 0, false))
		}
		noError(t, f.Close())
		attr(t, c, f.Ino())
		_, err := c.ListXattr(bg, f.Ino())
		noError(t, err)
		for i := range count {
			name := fmt.Sprint("user.", i)
			noError(t, c.SetXattr(bg, f.Ino(), name, []byte("new"), 0, false))
			var got []byte
			if n := requestsOf(c, func() { got, err = c.GetXattr(bg, f.Ino(), name) }); n > 1 || string(got) != "new" {
				t.Fatalf("%s of %d: %q after %d requests: %v", name, count, got, n, err)
			}
		}
	}
}

// While the master lacks a chmod, no mount sees the old ACL.
func TestListedACLFollowsChmod(t *testing.T) {
	cl := startCluster(t, 1, false)
	maker, c, other := cl.connect(nil), cl.connect(nil), cl.connect(nil)
	acl := inode.ACL{{Tag: inode.ACLUserObj, Perm: 6}, {Tag: inode.ACLUser, ID: 7, Perm: 6}, {Tag: inode.ACLGroupObj},
		{Tag: inode.ACLMask, Perm: 6}, {Tag: inode.ACLOther}}
	made := create(t, maker, "f")
	succeed(t, maker.SetXattr(bg, made.Ino(), inode.XattrAccess, acl.Encode(), 0, false), made.Close(), maker.Close(bg))
	f := open(t, c, "f")
	write(t, f, []byte("x"), 0)
	_, err := c.SetAttr(bg, f.Ino(), wire.SetAttr{Valid: wire.SetMode, Mode: 0o600})
	noError(t, err)
	_, err = c.ListXattr(bg, f.Ino())
	noError(t, err)
	for i, reader := range []*Client{c, other} {
		value, err := reader.GetXattr(bg, f.Ino(), inode.XattrAccess)
		noError(t, err)
		if got, _ := inode.ParseACL(value); len(got) != len(acl) || got[3].Perm != 0 {
			t.Errorf("on mount %d the ACL is %v after chmod 600", i, got)
		}
	}
}

// Another mount sees an attribute that was set asynchronously, although it has not asked for the inode.
func TestXattrsOfAnotherMountsQueue(t *testing.T) {
	cl := startCluster(t, 1, false)
	c, other := cl.connect(nil), cl.connect(nil)
	alone(t, c, "d")
	for i := range 20 {
		f := create(t, c, fmt.Sprint("f", i))
		noError(t, f.Sync(bg, false))
		noError(t, c.SetXattr(bg, f.Ino(), "user.a", []byte("v"), 0, false))
		if names, err := other.ListXattr(bg, f.Ino()); string(names) != "user.a\x00" {
			t.Fatalf("file %d has %q: %v", i, names, err)
		}
		noError(t, f.Close())
	}
}
