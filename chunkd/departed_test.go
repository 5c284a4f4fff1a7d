package chunkd

import (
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
		"a reservation": func(u *user, _ uint64) {
			u.expect("space", &wire.ReserveSpace{Chunk: id, Bytes: 4096, Token: sign(wire.Token{Chunk: id, Version: 1, Write: true})}, status.OK)
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := start(t, newMaster(t), t.TempDir())
			ready(t, s)
			work(use(t, s), s.shelf.all()[0].id)
			store := weak.Make(s.shelf.all()[0].store)
			next := t.TempDir()
			must(t, s.Reload([]string{s.shelf.all()[0].path, next}))
			must(t, s.Reload([]string{next}))
			s.shelf.forgetDeparted(time.Now().Add(2 * departedFor))
			eventually(t, "the store is freed", func() bool { runtime.GC(); return store.Value() == nil })
		})
	}
}
