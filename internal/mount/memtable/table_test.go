package memtable

import (
	"encoding/hex"
	"errors"
	"maps"
	"os"
	"testing"

	"golang.org/x/sys/unix"
)

var testFormat = Format{"test", 3}

// The header and the first extent of a file whose table 7 has had the records 5 and 6, and has lost the first.
const (
	goldenHeader = "56415256454d5431" + "7465737400000000" + "03000000" + "00000000" + "0000020000000000"
	goldenExtent = "07000000" + "10000000" + "0000010000000000" +
		"0200000000000000" + "0500000000000000" + "0100000000000000" + "0600000000000000"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func memfd(t *testing.T) *os.File {
	file := os.NewFile(uintptr(must(unix.MemfdCreate("test", unix.MFD_CLOEXEC|unix.MFD_ALLOW_SEALING))), "test")
	t.Cleanup(func() { _ = file.Close() })
	return file
}

func TestGolden(t *testing.T) {
	file := memfd(t)
	table := must(NewTable[uint64](must(Open(file, testFormat)), 7))
	first, _ := table.Add(5)
	table.Add(6)
	table.Remove(first)
	must(NewTable[uint64](must(Inspect(file, testFormat)), 7)).Add(9)
	for off, want := range map[int64]string{0: goldenHeader, unit: goldenExtent} {
		got := make([]byte, len(want)/2)
		if must(file.ReadAt(got, off)); hex.EncodeToString(got) != want {
			t.Errorf("at %d: %x, want %s", off, got, want)
		}
	}
	if check(file, Format{"test", 4}) == nil || check(file, Format{"other", 3}) == nil {
		t.Error("another format is taken")
	}
	if _, err := NewTable[[2]uint64](must(Open(file, testFormat)), 7); !errors.Is(err, ErrDamaged) {
		t.Errorf("records of another size: %v", err)
	}
}

func TestSuccessorsFindAllRecords(t *testing.T) {
	file, want := memfd(t), map[Key]uint64{}
	var removed []Key
	for range 4 {
		f := must(Open(file, testFormat))
		table, other := must(NewTable[uint64](f, 1)), must(NewTable[[3]byte](f, 2))
		for _, k := range removed {
			table.Remove(k) // its slot is another record's
		}
		got := map[Key]uint64{}
		for k, v := range table.All() {
			got[k] = *v
		}
		if !maps.Equal(got, want) || table.Len() != len(want) || table.Get(0) != nil {
			t.Fatalf("%d records, want %d", len(got), len(want))
		}
		for i := range uint64(10000) {
			other.Add([3]byte{1, 2, 3})
			if k, _ := table.Add(i); i%3 == 0 {
				table.Remove(k)
				removed = append(removed, k)
			} else {
				want[k] = i
			}
		}
		must(0, f.Close())
	}
}

func TestFileThatCannotGrow(t *testing.T) {
	file := memfd(t)
	f := must(Open(file, testFormat))
	must(unix.FcntlInt(file.Fd(), unix.F_ADD_SEALS, unix.F_SEAL_GROW))
	table := must(NewTable[uint64](f, 1))
	if k, _ := table.Add(5); *table.Get(k) != 5 || f.Err() == nil || check(file, testFormat) == nil {
		t.Error("the record is lost, or the file passes for complete")
	}
}

func FuzzOpen(f *testing.F) {
	f.Add(must(hex.DecodeString(goldenHeader)), must(hex.DecodeString(goldenExtent)))
	f.Fuzz(func(t *testing.T, head, extent []byte) {
		file := memfd(t)
		must(file.WriteAt(head, 0))
		must(file.WriteAt(extent, unit))
		must(0, file.Truncate(2*unit))
		opened, err := Open(file, testFormat)
		if err != nil {
			return
		}
		defer opened.Close()
		if table, err := NewTable[uint64](opened, 7); err == nil {
			if k, v := table.Add(1); table.Get(k) != v {
				t.Error("a new record is not found")
			}
		}
	})
}

func check(file *os.File, format Format) error {
	f, err := Inspect(file, format)
	if err != nil {
		return err
	}
	return f.Close()
}
