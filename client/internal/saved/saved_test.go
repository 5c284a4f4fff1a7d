package saved

import (
	"encoding/hex"
	"math"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/internal/lockset"
)

const extent = 64 << 10

// example has one record in each table, and table n in extent n.
func example(t *testing.T) (*State, *os.File) {
	fd, err := unix.MemfdCreate("test", unix.MFD_CLOEXEC)
	if err != nil {
		t.Fatal(err)
	}
	file := os.NewFile(uintptr(fd), "test")
	s, err := Open(file)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _, _ = s.Close(), file.Close() })
	s.Session.ID.Store(1)
	s.Session.Epoch.Store(2)
	s.Session.Root.Store(3)
	s.Session.Lease.Store(4)
	s.Session.Replay.Store(5)
	s.Session.Suspended.Store(true)
	s.SetOrigin(Origin{})
	s.SetOrigin(Origin{Cluster: "c", Masters: []string{"m"}, Intents: "i", Seed: []byte{7}, Pin: [32]byte{8}})
	s.Inodes.Add(Inode{Ino: 1, Until: 2, Mode: 3, Flags: Unlogged, Rights: 5})
	s.Files.Add(File{Ino: 1, Open: 2, Thread: 3, Error: 4, Flags: Removed, Kind: 6})
	s.Locks.Add(lockset.Lock{Ino: 1, Owner: 2, Start: 3, End: 4, Pid: 5, Type: lockset.Free, Flock: true})
	s.Asked.Add(lockset.Lock{Ino: 9})
	s.Names.Add(2, "n", 1)
	return s, file
}

func TestGolden(t *testing.T) {
	_, file := example(t)
	for i, text := range []string{ // the number of the table, the size of a slot, and the record
		"01000000 38000000 0100000000000000 0200000000000000 0300000000000000 0400000000000000 0500000000000000 00000000 01",
		"02000000 10800000 0200000000000000 0100000063 01000000010000006d 0100000069 0100000007 08",
		"03000000 20000000 0100000000000000 0200000000000000 03000000 04 05",
		"04000000 20000000 0100000000000000 02000000 03000000 04000000 08 06",
		"05000000 30000000 0100000000000000 0200000000000000 0300000000000000 0400000000000000 05000000 02 01",
		"06000000 30000000 09",
		"07000000 f80f0000 0100000000000000 0a000000 0200000000000000 01 6e",
	} {
		b := make([]byte, 80)
		_, err := file.ReadAt(b, int64(i+1)*extent)
		if got := hex.EncodeToString(slices.Delete(b, 8, 24)); !strings.HasPrefix(got, strings.ReplaceAll(text, " ", "")) {
			t.Errorf("%s, want %s: %v", got, text, err)
		}
	}
}

func TestNamesExpire(t *testing.T) {
	s, _ := example(t)
	for i := range 10000 {
		s.Names.Add(1, strconv.Itoa(i), 1)
	}
	for i := range 2000 {
		s.Names.Add(3, strconv.Itoa(i/2), math.MaxInt64)
	}
	if got := s.Names.Cached(2); len(got) != 1 || len(got[3]) != 1000 || s.Names.table.Len() != 3 {
		t.Errorf("%d directories and %d names in %d blocks", len(got), len(got[3]), s.Names.table.Len())
	}
}

func FuzzOpen(f *testing.F) {
	for table := range uint8(8) {
		f.Add(table, uint8(32), []byte{255, 255, 255, 255})
	}
	f.Fuzz(func(t *testing.T, table, off uint8, damage []byte) {
		_, file := example(t)
		if _, err := file.WriteAt(damage, int64(table%8)*extent+int64(off)); err != nil {
			t.Fatal(err)
		}
		if s, err := Open(file); err == nil {
			defer s.Close()
			s.SetOrigin(s.Origin())
			if !s.Names.Add(1, "x", 1) || len(s.Names.Cached(0)) == 0 {
				t.Error("no name can be added")
			}
		}
	})
}
