package state

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/fuse/internal/abi"
	"github.com/varvefs/varve/fuse/internal/fusetest"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/mount/memtable"
)

func open(t testing.TB, file *os.File) *Store {
	t.Helper()
	s, err := Open(file)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = s.Close() })
	return s
}

var longName = strings.Repeat("\xffn", 127)

// example makes a state with a record in each table, and returns the node of its view.
func example(t testing.TB) (*os.File, uint64) {
	file := fusetest.Memfd(t)
	s := open(t, file)
	s.Handles.Add(Handle{Ino: 5})
	s.LateWrites.Add(LateWrites{Ino: 5})
	*(&Places{Of: &s.Requests}).Take().Header() = gofuse.InHeader{Unique: 2, Opcode: abi.OpRead}
	o := LockOwners{Store: s, Ino: 5}
	for id := range uint64(2) {
		o.Own(t.Context(), Owner{ID: id}, 7)
		o.Disown(Owner{ID: id})
	}
	o.Unlocked(Owner{ID: 0})
	s.LoadAliases().Answered(9, EntryName{2, longName})
	if err := s.SetHandover(&Handover{Names: map[inode.Ino][]string{2: {longName}}}); err != nil {
		t.Fatal(err)
	}
	return file, s.LoadViews().Answered(View{inode.Ino(3).SnapDir(), 4}, 8)
}

func TestSuccessorBelievesTheSame(t *testing.T) {
	file, node := example(t)
	s := open(t, file)
	if ino := (Nodes{Views: s.LoadViews()}).Ino(node); ino != inode.Ino(8).In(4) {
		t.Errorf("the directory in the view is inode %x", ino)
	}
	if a := s.LoadAliases(); a.byName[EntryName{2, longName}] != 9 || a.dirs[9].lookups != 1 {
		t.Errorf("aliases: %v", a.byName)
	}
	o := LockOwners{Store: s}
	s.LoadOwners(func(inode.Ino) *LockOwners { return &o })
	if left, _ := o.Leftovers(7); !slices.Equal(left, []Owner{{ID: 1}}) {
		t.Errorf("owners whose locks may not be free: %v", left)
	}
	if h, err := s.Handover(); err != nil || !slices.Equal(h.Names[2], []string{longName}) {
		t.Errorf("handover: %+v, %v", h, err)
	}
}

func TestChangesAreNotRepeated(t *testing.T) {
	for _, op := range []uint32{abi.OpWrite, abi.OpSetAttr, abi.OpOpen, abi.OpCreate, abi.OpRename, abi.OpFallocate, abi.OpIoctl, 999} {
		var r Request
		*r.Header() = gofuse.InHeader{Unique: 2, Opcode: op}
		binary.NativeEndian.PutUint32(r.Bytes[abi.HeaderSize:], unix.O_TRUNC)
		before := r.Repeatable()
		if r.Begin(); !before || r.Repeatable() {
			t.Errorf("request %d is repeatable: %v, and once begun: %v", op, before, r.Repeatable())
		}
	}
}

// layout describes a record as FORMAT.md does.
func layout[T any]() string {
	var fields []string
	var walk func(t reflect.Type, base uintptr)
	walk = func(t reflect.Type, base uintptr) {
		for f := range t.Fields() {
			if f.Type.Kind() == reflect.Struct && f.Type.PkgPath() == t.PkgPath() {
				walk(f.Type, base+f.Offset)
			} else {
				fields = append(fields, fmt.Sprintf("%s %d+%d", strings.ToLower(f.Name), base+f.Offset, f.Type.Size()))
			}
		}
	}
	walk(reflect.TypeFor[T](), 0)
	return "| " + strings.Join(fields, ", ") + " |"
}

// TestGolden: a mount cannot be reloaded across a change of these.
func TestGolden(t *testing.T) {
	doc, err := os.ReadFile("FORMAT.md")
	for i, fields := range []string{
		layout[Mount](), layout[Handle](), layout[LateWrites](), layout[Request](),
		layout[ownerRecord](), layout[aliasRecord](), layout[viewRecord](), layout[piece](), layout[Cached](), layout[oldestRecord](),
	} {
		if row := fmt.Sprintf("| %d %s", i+1, fields); !strings.Contains(string(doc), row) {
			t.Errorf("FORMAT.md lacks %s (%v)", row, err)
		}
	}
}

func FuzzStore(f *testing.F) {
	f.Add(uint8(7), uint16(24), []byte{0, 0, 0, 0, 1}) // a piece that follows itself
	f.Fuzz(func(t *testing.T, extent uint8, off uint16, damage []byte) {
		file, _ := example(t)
		if _, err := file.WriteAt(damage, int64(extent%9)<<16+int64(off%1024)); err != nil {
			t.Fatal(err)
		}
		s, err := Open(file)
		if err != nil {
			return
		}
		defer s.Close()
		s.LoadAliases().Forget(9, 1)
		s.LoadViews()
		s.LoadOwners(func(inode.Ino) *LockOwners { return nil })
		s.Requests.Inherit()
		if _, err := s.Handover(); err != nil && !errors.Is(err, memtable.ErrDamaged) {
			t.Error(err)
		}
	})
}
