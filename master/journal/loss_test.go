package journal

import (
	"errors"
	"io/fs"
	"strings"
	"syscall"
	"testing"

	"github.com/varvefs/varve/test/sim/disk"
)

// A voter does not start without a file that holds its promises, and says what to do.
func TestLostFiles(t *testing.T) {
	whole := disk.New(1)
	l, _ := voterOnDisk(t, whole, SyncFsync)
	for at := (position{}); l.w.number < 3; at = (position{at.Index + 1, 2}) {
		give(t, l, 2, at, at.Index, "entry")
		mustWrite(t, l)
	}
	if err := errors.Join(prepareFile(whole, 4, l.cfg.FileSize), l.End()); err != nil {
		t.Fatal(err)
	}
	one, two, three, ready := fileName(1), fileName(2), fileName(3), fileName(4)
	for _, c := range []struct {
		lost             []string
		starts, recovers bool
	}{
		{lost: []string{ready}, starts: true},
		{lost: []string{newestName}, starts: true},
		{lost: []string{one}},
		{lost: []string{two}},
		{lost: []string{three}, recovers: true},
		{lost: []string{three, ready}, recovers: true},
		{lost: []string{three, newestName}, recovers: true},
		{lost: []string{membersName}, recovers: true},
		{lost: []string{one, two, three, ready, newestName}, recovers: true},
		{lost: []string{one, two, three, ready, newestName, membersName}, recovers: true},
	} {
		cfg := l.cfg
		cfg.Files, cfg.Await, cfg.Applied, cfg.AppliedTerm = whole.Copy(), true, 5, 2
		for _, name := range c.lost {
			if err := cfg.Files.Remove(name); err != nil {
				t.Fatal(err)
			}
		}
		for range 2 { // a refusal leaves nothing that lets the next start pass
			v, err := OpenManual(cfg)
			if err == nil {
				v.Kill()
			}
			if (err == nil) != c.starts || err != nil && !strings.Contains(err.Error(), "varve master remove 1") {
				t.Fatalf("without %v: %v", c.lost, err)
			}
		}
		if c.recovers {
			_, err := SurviveManual(cfg, 0)
			if err == nil {
				_, err = OpenManual(cfg)
			}
			if err != nil {
				t.Errorf("recovered without %v: %v", c.lost, err)
			}
		}
	}
}

// noRoom is a disk on which no file can be made.
type noRoom struct{ *disk.Disk }

func (d noRoom) Fill(name string, _ int64) error {
	return &fs.PathError{Op: "write", Path: d.Path(name), Err: syscall.ENOSPC}
}

// Older releases do not keep the file newest. A voter starts after one has run, also on a full disk.
func TestNewestAfterOlderRelease(t *testing.T) {
	d := disk.New(1)
	l, _ := voterOnDisk(t, d, SyncQuorum)
	first, err := (&recovery{dir: d}).readHeader(1)
	if err != nil {
		t.Fatal(err)
	}
	for at := (position{}); l.w.number < 2; at = (position{at.Index + 1, 2}) {
		give(t, l, 2, at, at.Index, "entry")
		mustWrite(t, l)
	}
	if err := errors.Join(l.End(), noteNewest(d, first)); err != nil {
		t.Fatal(err)
	}
	without := d.Copy()
	if err := without.Remove(newestName); err != nil {
		t.Fatal(err)
	}
	for what, d := range map[string]*disk.Disk{"outdated": d, "missing": without} {
		cfg := l.cfg
		cfg.Files, cfg.Await = noRoom{d}, true
		v, err := OpenManual(cfg)
		if err != nil {
			t.Fatalf("with the file %s: %v", what, err)
		}
		v.Kill()
	}
}
