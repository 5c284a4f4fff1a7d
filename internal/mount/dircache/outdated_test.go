package dircache

import (
	"fmt"
	"runtime"
	"testing"

	"github.com/varvefs/varve/client/caps"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/wire"
)

type countingHost struct {
	roomyHost
	names, listed, room int
	connected           uint64
}

func (h *countingHost) Connected() uint64 { return h.connected }
func (h *countingHost) CountNames(n int)  { h.names += n }
func (h *countingHost) CountListed(n int) { h.listed += n }
func (h *countingHost) ListingRoom() int  { return h.room - h.listed }

// listedDir returns a Dir at version 1 with the names 1 to size, which are their own inodes and cookies.
func listedDir(size, room int) (*Dir, *countingHost) {
	host, held := &countingHost{room: room}, &caps.State{}
	held.Own(inode.D)
	d, page := New(host, held), &wire.ReadDirReply{DirRights: inode.D, End: true, DirVersion: 1}
	for i := uint64(size); i > 0; i-- {
		page.Entries = append(page.Entries, wire.DirEntry{Name: fmt.Sprint(i), Cookie: i, Attr: inode.Attr{Ino: inode.Ino(i)}})
	}
	d.Install(1, Page(&wire.ReadDir{}, page))
	return &d, host
}

// answerLookup has the master answer a lookup with a difference.
func answerLookup(d *Dir, call uint64, names ...wire.NameEntry) {
	req := &wire.Lookup{Name: "absent"}
	d.BeginLookup(req)
	d.Install(call, Found(req, &wire.EntryReply{DirRights: inode.D, DirVersion: inode.Version(call), Difference: &wire.Difference{Names: names}}))
	d.EndLookup(req)
}

func TestHandOverCostsTheSameInALargeDirectory(t *testing.T) {
	cost := func(size int) (voided int, bytes uint64) {
		d, host := listedDir(size, 2*size)
		d.Suspend()
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		for i := 1; i <= 900; i++ {
			next := uint64(size + i)
			made := wire.NameEntry{Name: fmt.Sprint("new", i), Ino: inode.Ino(next), Cookie: next}
			answerLookup(d, uint64(1+i), wire.NameEntry{Name: fmt.Sprint(i)}, made)
			if !d.Lend(made.Name, made.Ino) || !d.Lend(fmt.Sprint(i), 0) || !d.Lend(fmt.Sprint(size), inode.Ino(size)) {
				t.Fatalf("a name is unknown after %d hand-overs", i)
			}
			voided += len(d.Names())
			d.Suspend()
		}
		runtime.ReadMemStats(&after)
		if host.names != 0 || host.listed != size {
			t.Errorf("%d names are left, and a listing of %d counts as %d", host.names, size, host.listed)
		}
		return voided, after.TotalAlloc - before.TotalAlloc
	}
	voided, bytes := cost(1000)
	if moreVoided, moreBytes := cost(100_000); moreVoided != voided || moreBytes > 2*bytes {
		t.Errorf("names for the kernel to drop: %d and %d; bytes allocated: %d and %d", voided, moreVoided, bytes, moreBytes)
	}
}

func TestOutdatedListingIsGivenUp(t *testing.T) {
	for why, end := range map[string]func(*Dir, *countingHost){
		"it has no room":     func(d *Dir, h *countingHost) { h.room = 10; d.Suspend() },
		"a new connection":   func(d *Dir, h *countingHost) { d.Suspend(); h.connected = 5 },
		"the mount is idle":  func(d *Dir, _ *countingHost) { d.Suspend(); d.Keep() },
		"the node is ending": func(d *Dir, _ *countingHost) { d.Suspend(); d.Drop() },
		"it outgrows its room": func(d *Dir, h *countingHost) {
			h.room = 11
			d.Suspend()
			answerLookup(d, 2, wire.NameEntry{Name: "a", Ino: 11, Cookie: 11}, wire.NameEntry{Name: "b", Ino: 12, Cookie: 12})
		},
	} {
		d, host := listedDir(10, 100)
		end(d, host)
		if _, known := d.Lookup("b"); d.Since().Version != 0 || d.Shared() || known || host.listed != 0 {
			t.Errorf("%s: %d names stay", why, host.listed)
		}
	}
}

// The reply to a change has the version after it. A listing that cannot take the change must not get that version.
func TestOwnChangeOutdatesTheListing(t *testing.T) {
	d, _ := listedDir(10, 100)
	d.Queue("x", 11)
	d.Revoke("x")
	answerLookup(d, 2)
	d.Install(3, Changed(Entry{Name: "x", Ino: 11, Cookie: 11}, &inode.Attr{Version: 3}, inode.D, true))
	if v := d.Since().Version; v != 2 {
		t.Errorf("after a doubted operation the listing has version %d", v)
	}

	d, _ = listedDir(10, 100)
	d.Install(2, Changed(Entry{Name: "1"}, &inode.Attr{Version: 2}, inode.D, false))
	d.Install(2, Changed(Entry{Name: "x", Ino: 1, Cookie: 1}, &inode.Attr{Version: 2}, inode.R, false))
	if d.Since().Version == 2 {
		t.Error("a listing with half of a rename has the version after it")
	}
}

func TestSharedListingBecomesInactive(t *testing.T) {
	d, host := listedDir(10, 100)
	d.Suspend()
	answerLookup(d, 2, wire.NameEntry{Name: "1"})
	kept := Kept{Contents: d.Keep()}
	if d.Suspend(); host.names+host.listed != 0 {
		t.Errorf("%d and %d names are counted", host.names, host.listed)
	}
	d.Install(3, Revalidated(kept, &wire.Revalidated{Rights: inode.D, Attr: inode.Attr{Version: 2}}))
	if _, step := d.Next(0); step != Show || !d.Means("1", 0) || !d.Means("2", 2) {
		t.Error("the names have not come back")
	}
}
