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
		most  uint64
	}{
		"small":   {[]int{30, 0, 200}, 1},
		"a large": {[]int{30, 5000, 200}, 2},
		"much":    {[]int{3000, 3000, 200}, 2},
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
		if requests > row.most {
			t.Errorf("%s: %d requests, want %d", name, requests, row.most)
		}
		noError(t, maker.SetXattr(bg, f.Ino(), key(2), []byte("new"), 0, false))
		if got, err := c.GetXattr(bg, f.Ino(), key(2)); string(got) != "new" {
			t.Errorf("%s: after a change %q: %v", name, got, err)
		}
	}
}

// A list that is fetched while the master lacks a chmod does not bring the old ACL back.
func TestListedACLFollowsChmod(t *testing.T) {
	cl := startCluster(t, 1, false)
	maker, c := cl.connect(nil), cl.connect(nil)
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
	value, err := c.GetXattr(bg, f.Ino(), inode.XattrAccess)
	noError(t, err)
	if got, _ := inode.ParseACL(value); len(got) != len(acl) || got[3].Perm != 0 {
		t.Errorf("the ACL is %v after chmod 600", got)
	}
}
