package rights

import (
	"testing"
	"time"

	"github.com/varvefs/varve/fuse/internal/proc"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/security/access"
	"github.com/varvefs/varve/internal/security/permit"
)

func file(mode uint32) *inode.Attr {
	return &inode.Attr{Ino: 7, Kind: inode.File, Mode: mode, Uid: 1, Gid: 1}
}

type oneFile struct {
	permit.Empty
	mode uint32
}

func (f oneFile) Permissions(inode.Ino) (inode.Attr, inode.ACL, bool) {
	return *file(f.mode), nil, true
}

func TestRecheck(t *testing.T) {
	seen := func(c proc.Creds) Caller { return Caller{2, 2, &c} }
	for name, c := range map[string]struct {
		modes   []uint32
		who     Caller
		allowed bool
	}{
		"stranger":               {[]uint32{0o644, 0o640}, seen(proc.Creds{}), false},
		"by a copy in between":   {[]uint32{0o600, 0o644, 0o640, 0o600}, seen(proc.Creds{}), false},
		"member":                 {[]uint32{0o644, 0o640}, seen(proc.Creds{Groups: []uint32{1}}), true},
		"capable":                {[]uint32{0o644, 0o600}, seen(proc.Creds{Caps: uint64(access.CapDACRead)}), true},
		"root without any":       {[]uint32{0o644, 0o600}, Caller{Creds: &proc.Creds{}}, false},
		"hidden":                 {[]uint32{0o644, 0o600}, Caller{Uid: 2, Gid: 2}, false},
		"hidden, perhaps member": {[]uint32{0o644, 0o640}, Caller{Uid: 2, Gid: 2}, true},
		"hidden, surely capable": {[]uint32{0o700, 0o600}, Caller{Uid: 2, Gid: 2}, true},
		"overlay":                {[]uint32{0o644, 0}, Caller{}, true},
		"owner by nfsd":          {[]uint32{0o644, 0}, Caller{Uid: 1, Gid: 1}, true},
	} {
		var copies Copies
		var tree oneFile
		for _, tree.mode = range c.modes {
			copies.Told(file(tree.mode), Answer{}, time.Now)
		}
		err := copies.Recheck(c.who, tree, func(j *permit.Judge) error { return j.May(j.Inode(7), inode.MayRead) })
		if (err == nil) != c.allowed {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestRecheckOfAnUnknownCopy(t *testing.T) {
	for uid, allowed := range map[uint32]bool{0: false, 1: true, 2: false} { // 1 is the owner; nobody has a capability
		err := new(Copies).Recheck(Caller{uid, 2, &proc.Creds{}}, oneFile{}, func(j *permit.Judge) error { return j.May(j.Inode(7), inode.MayRead) })
		if (err == nil) != allowed {
			t.Errorf("user %d: %v", uid, err)
		}
	}
}

func TestDoubts(t *testing.T) {
	var copies Copies
	var now time.Time
	for i, step := range []struct {
		mode    uint32
		how     Answer
		times   int
		doubted bool
	}{
		{0o644, Answer{Open: true}, 1, true}, // after a restart
		{0o644, Answer{}, answersToTake, false},
		{0o640, Answer{Taken: true}, 1, false},
		{0o600, Answer{Open: true}, 100, true},
		{0o600, Answer{}, answersToTake - 1, true},
	} {
		for range step.times {
			now = now.Add(answersApart)
			copies.Told(file(step.mode), step.how, func() time.Time { return now })
		}
		if copies.Doubted(7) != step.doubted {
			t.Errorf("step %d: doubted is not %v", i, step.doubted)
		}
	}
	if copies.Forget(7); copies.AnyDoubted() {
		t.Error("a doubt outlasts its inode")
	}
}

func TestDoubtAboutABusyInode(t *testing.T) {
	var quiet, busy Copies
	quiet.Told(file(0o644), Answer{}, time.Now)
	quiet.Told(file(0o644), Answer{Busy: true}, time.Now) // the kernel has taken the first
	busy.Told(file(0o644), Answer{Busy: true}, time.Now)
	if quiet.Doubted(7) || !busy.NeedsRefresh(7) {
		t.Errorf("the quiet one is doubted: %v; the busy one is refreshed: %v", quiet.Doubted(7), busy.NeedsRefresh(7))
	}
}

func TestOneRefreshForEachChange(t *testing.T) {
	var c Copies
	old, changed := &inode.Attr{Ino: 2, Mode: 0o644}, &inode.Attr{Ino: 2, Mode: 0o600}
	c.Told(old, Answer{}, time.Now)
	for range 2 {
		c.Told(changed, Answer{}, time.Now)
		if c.Refreshed(old); !c.NeedsRefresh(2) {
			t.Error("a refresh of the earlier mode counts")
		}
		if c.Refreshed(changed); c.NeedsRefresh(2) || !c.Doubted(2) {
			t.Errorf("after a refresh: needs one %v, doubted %v", c.NeedsRefresh(2), c.Doubted(2))
		}
		old, changed = changed, old
	}
}
