package chunkd

import (
	"os"
	"path/filepath"
	"runtime"
	"testing"
	"time"
	"weak"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// TestDepartedDiskIsFreed: whatever a disk was used for last, its store, with the index, leaves the memory after it.
func TestDepartedDiskIsFreed(t *testing.T) {
	const id = chunk.ID(1)
	write := func(u *user, size int, disks ...uint64) {
		u.write(wire.Write{Chunk: id, Create: true, Sync: true, Disks: disks}, data(size, 1))
		u.want(id, 1, 0, data(size, 1))
	}
	for name, work := range map[string]func(u *user, disk uint64){
		"nothing":                 func(*user, uint64) {},
		"a small file":            func(u *user, _ uint64) { write(u, 100) },
		"a large file":            func(u *user, _ uint64) { write(u, smallChunk) },
		"a file for a named disk": func(u *user, disk uint64) { write(u, 100, disk) },
		"a lent file": func(u *user, _ uint64) {
			write(u, 100)
			u.lies(id, data(100, 1), 1)
		},
		"a reservation": func(u *user, _ uint64) {
			u.expect("space", &wire.ReserveSpace{Chunk: id, Bytes: 4096, Token: sign(wire.Token{Chunk: id, Version: 1, Write: true})}, status.OK)
		},
	} {
		for how, leave := range map[string]func(t *testing.T, s *Server, dir string){"taken out": takeOut, "replaced": replaceDisk} {
			t.Run(name+"/"+how, func(t *testing.T) {
				dir := t.TempDir()
				s := start(t, newMaster(t), dir)
				ready(t, s)
				work(use(t, s), s.shelf.at(dir).id)
				store := weak.Make(s.shelf.at(dir).store)
				must(t, s.Reload([]string{dir, t.TempDir()}))
				leave(t, s, dir)
				s.forgetDeparted(time.Now().Add(2 * departedFor))
				eventually(t, "the store is freed", func() bool { runtime.GC(); return store.Value() == nil })
			})
		}
	}
}

func takeOut(t *testing.T, s *Server, _ string) { must(t, s.Reload([]string{s.shelf.all()[1].path})) }

func replaceDisk(t *testing.T, s *Server, dir string) {
	must(t, os.Rename(dir, filepath.Join(t.TempDir(), "away")))
	eventually(t, "the disk is missed", func() bool { return !s.shelf.at(dir).ok() })
	must(t, os.Mkdir(dir, 0o700))
	must(t, os.WriteFile(filepath.Join(dir, newDiskName), nil, 0o600))
	eventually(t, "the new one serves", func() bool { return s.shelf.at(dir).ok() })
}
