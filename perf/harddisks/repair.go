package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"

	"github.com/varvefs/varve/perf/internal/systems"
	"github.com/varvefs/varve/wire"
)

// losesServer reports whether a row needs a third chunkserver.
func losesServer(row string) bool { return strings.Contains(row, "repair") }

// awaitChunks waits until Varve's counts of chunks are as wanted.
func (b *bench) awaitChunks(what string, holds func(*wire.ChunkStatus) bool) error {
	return b.await(what, func() (bool, error) {
		s, err := b.system.(systems.Varve).Status()
		return holds(&s.Chunks), err
	})
}

func (b *bench) awaitRepaired() error {
	return b.awaitChunks("no chunk is under its goal", func(k *wire.ChunkStatus) bool { return k.UnderGoal == 0 })
}

// replaceServer starts the chunkserver again that an earlier row has lost.
func (b *bench) replaceServer() error {
	if !b.lost {
		return nil
	}
	b.lost = false
	if err := b.startServer(0); err != nil {
		return err
	}
	return b.awaitDisks(len(b.disks))
}

// loseServer kills the first chunkserver when all chunks are at rest.
func (b *bench) loseServer() error {
	err := errors.Join(b.replaceServer(), b.awaitChunks("all chunks are at rest", func(k *wire.ChunkStatus) bool {
		return k.UnderGoal+k.OverGoal+k.Deleting+k.Leased == 0
	}))
	if err := errors.Join(err, b.flush(), b.endServer(0, syscall.SIGKILL)); err != nil {
		return err
	}
	b.lost = true
	return b.awaitChunks("a chunk is under its goal", func(k *wire.ChunkStatus) bool { return k.UnderGoal > 0 })
}

// loseTwoServers kills the first two chunkservers for good.
func (b *bench) loseTwoServers() error {
	if err := b.loseServer(); err != nil {
		return err
	}
	return errors.Join(b.servers[1].Process.Kill(), b.awaitDisks(len(b.disks)-2*b.Options.Disks))
}

// repair returns the megabytes that the disks wrote until all chunks had their copies again.
func (b *bench) repair() (float64, error) {
	before, err := b.work()
	if err = errors.Join(err, b.awaitRepaired()); err != nil {
		return 0, err
	}
	after, err := b.work()
	return float64(total(after).Since(total(before)).BytesWritten) / 1e6, err
}

// beginRepair returns when a repair is under way that takes longer than the reading of one file.
func (b *bench) beginRepair() error {
	err := b.replaceServer()
	if err == nil {
		_, err = b.fio("--name=ballast --numjobs=8 --size=384m --bs=1m --rw=write --end_fsync=1")
	}
	if err = errors.Join(err, b.remountCold(), b.loseServer()); err != nil {
		return err
	}
	return b.awaitChunks("copies are being made", func(k *wire.ChunkStatus) bool { return k.Replicating > 0 })
}

func (b *bench) endRepair() error {
	s, err := b.system.(systems.Varve).Status()
	if err == nil && s.Chunks.UnderGoal == 0 {
		err = errors.New("the repair has ended before the reader")
	}
	return errors.Join(err, b.awaitRepaired())
}

// loseSmallFiles writes files of 4 KiB, and kills a chunkserver.
func (b *bench) loseSmallFiles() error {
	if err := b.replaceServer(); err != nil {
		return err
	}
	const perDirectory = 1000
	data := []byte(strings.Repeat("data", 1<<10))
	for i := range b.Options.Files {
		dir := filepath.Join(b.mnt, fmt.Sprintf("small%d", i/perDirectory))
		if i%perDirectory == 0 {
			if err := os.Mkdir(dir, 0o755); err != nil {
				return err
			}
		}
		if err := os.WriteFile(filepath.Join(dir, strconv.Itoa(i)), data, 0o644); err != nil {
			return err
		}
	}
	if err := b.remountCold(); err != nil {
		return err
	}
	s, err := b.system.(systems.Varve).Status()
	b.entries = 0
	for _, server := range s.Servers {
		if strings.HasSuffix(server.Addr, ":"+strconv.Itoa(systems.FirstPort)) {
			b.entries = float64(server.Chunks)
		}
	}
	return errors.Join(err, b.loseServer())
}

// repairSmall returns how many chunks the lost chunkserver had, when they have their copies again.
func (b *bench) repairSmall() (float64, error) { return b.entries, b.awaitRepaired() }
