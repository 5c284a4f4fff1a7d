package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/varvefs/varve/test/rig/testbed"
	"github.com/varvefs/varve/wire"
)

// With -full the disks are filled with ballast: files that are checked and replaced at random, through a mount that no
// fault hits. So the stores clean all the time. Every few minutes a disk is lost, and an empty one takes its place.

const (
	fullLimit    = "2GiB" // of each chunkserver
	fullServers  = 4
	ballastPause = 200 * time.Millisecond // after each file
	firstLoss    = 20 * time.Second
	lossEvery    = 4 * time.Minute
	fullSlack    = 2 // percentage points by which snapshots and test files may exceed the target
	roomPatience = 15 * time.Minute
)

// ballast is the files that fill the disks.
type ballast struct {
	dir   string
	files []uint64 // the files' names, which are also the seeds of their contents
	last  uint64
	bytes int64
	most  int64

	percent int // how full the disks are when the ballast has reached most bytes

	writing sync.Mutex // held while a file is written: no disk is lost then
}

// ballastFile returns the contents of the ballast file with that name: 64 KiB to 32 MiB of pseudo-random bytes.
func ballastFile(name uint64) []byte {
	r := rand.NewChaCha8([32]byte{byte(name), byte(name >> 8), byte(name >> 16), byte(name >> 24)})
	data := make([]byte, int(math.Exp2(16+9*rand.New(r).Float64())))
	_, _ = r.Read(data) // it never fails
	return data
}

// fillDisks writes ballast with two copies until the disks are full to a percentage.
func (a *arena) fillDisks(c *testbed.Cluster, percent int) error {
	var failure error
	if a.beside, failure = a.newMount(c, "ballast", testbed.Root); failure != nil {
		return failure
	}
	if err := a.beside.start(); err != nil {
		return err
	}
	if _, err := c.Tool(nil, "trashtime", "set", "0", a.beside.dir); err != nil {
		return err
	}
	// Without the reserve, a lost disk is repaired however full the other disks are.
	if _, err := c.Tool(nil, "limits", "--repair-reserve", "off"); err != nil {
		return err
	}
	b := &ballast{dir: filepath.Join(a.beside.dir, "ballast"), percent: percent}
	err := c.AwaitStatus(nil, time.Minute, "all disks", func(s *wire.Status) bool {
		b.most = 0
		for _, server := range s.Servers {
			b.most += int64(server.Total) * int64(percent) / 100 / 2
		}
		return testbed.ServersUp(s) == fullServers
	})
	if err == nil {
		err = os.Mkdir(b.dir, 0o755)
	}
	for err == nil && b.bytes < b.most {
		err = b.add()
	}
	a.ballast, a.nextLoss = b, time.Now().Add(firstLoss)
	return err
}

func (b *ballast) path(name uint64) string { return filepath.Join(b.dir, strconv.FormatUint(name, 10)) }

func (b *ballast) add() error {
	b.writing.Lock()
	defer b.writing.Unlock()
	b.last++
	data := ballastFile(b.last)
	b.files, b.bytes = append(b.files, b.last), b.bytes+int64(len(data))
	f, err := os.Create(b.path(b.last))
	if err != nil {
		return err
	}
	_, err = f.Write(data)
	return errors.Join(err, f.Sync(), f.Close())
}

// check reads ballast file i from the chunkservers, verifies its contents, and returns its length.
func (b *ballast) check(i int) (int, error) {
	f, err := os.OpenFile(b.path(b.files[i]), os.O_RDONLY|syscall.O_DIRECT, 0)
	if err != nil {
		return 0, err
	}
	defer f.Close()
	want := ballastFile(b.files[i])
	got := bytes.NewBuffer(make([]byte, 0, len(want)+1<<20))
	if _, err = got.ReadFrom(f); err == nil && !bytes.Equal(got.Bytes(), want) {
		err = fmt.Errorf("%s has wrong bytes: %w", f.Name(), errFound)
	}
	return len(want), err
}

// churn verifies and removes random ballast files, and writes new ones, until ctx ends.
func (b *ballast) churn(ctx context.Context, rnd *rand.Rand) error {
	for ctx.Err() == nil {
		for b.bytes >= b.most {
			i := rnd.IntN(len(b.files))
			n, err := b.check(i)
			if err != nil {
				return err
			}
			if err := os.Remove(b.path(b.files[i])); err != nil {
				return err
			}
			b.files, b.bytes = slices.Delete(b.files, i, i+1), b.bytes-int64(n)
		}
		if err := b.awaitRoom(ctx); err != nil || ctx.Err() != nil {
			return err
		}
		if err := b.add(); err != nil {
			return err
		}
		time.Sleep(ballastPause)
	}
	return nil
}

// awaitRoom waits while the disks are fuller than the target. A snapshot keeps removed files until the next one is
// taken.
func (b *ballast) awaitRoom(ctx context.Context) error {
	for began := time.Now(); ctx.Err() == nil; time.Sleep(ballastPause) {
		var st syscall.Statfs_t
		if err := syscall.Statfs(b.dir, &st); err != nil {
			return err
		}
		used := 100 * (st.Blocks - st.Bfree) / max(st.Blocks, 1)
		if int(used) <= b.percent+fullSlack {
			break
		}
		if time.Since(began) > roomPatience {
			return fmt.Errorf("the disks have been %d %% full for %v: the space of removed files does not come back", used, roomPatience)
		}
	}
	return nil
}

// checkAll verifies the contents of all ballast files.
func (b *ballast) checkAll() error {
	for i := range b.files {
		if _, err := b.check(i); err != nil {
			return err
		}
	}
	return nil
}

// loseDisk replaces a random disk by an empty one, if that is due, and waits for the repair. It then forgets the old
// chunkserver, which had no other disk, as 'varve status' asks. Beforehand it pauses the files' steps until all chunks
// have two replicas, so that the disk has no chunk's only replica.
func (a *arena) loseDisk(ctx context.Context, c *testbed.Cluster, rnd *rand.Rand) error {
	if a.ballast == nil || time.Now().Before(a.nextLoss) {
		return nil
	}
	whole := func(s *wire.Status) bool {
		return ctx.Err() != nil || testbed.ServersUp(s) == fullServers && s.Chunks.UnderGoal+s.Chunks.Missing == 0
	}
	a.ballast.writing.Lock()
	a.names.Lock()
	a.gate.Lock()
	err := c.AwaitStatus(nil, 5*time.Minute, "two copies of all chunks", whole)
	dir := filepath.Join(c.Dir, fmt.Sprint("chunkd", 1+rnd.IntN(fullServers)))
	var lost string
	if err == nil && ctx.Err() == nil {
		lost, err = replaceDisk(c, dir)
	}
	a.gate.Unlock()
	a.names.Unlock()
	a.ballast.writing.Unlock()
	if err != nil || lost == "" {
		return err
	}
	began := time.Now()
	a.mu.Lock()
	a.kills = append(a.kills, kill{began, "chunkd"})
	a.mu.Unlock()
	err = c.AwaitStatus(nil, 10*time.Minute, "the repair", func(s *wire.Status) bool {
		return ctx.Err() != nil || !serves(s, lost) && whole(s)
	})
	if err == nil && ctx.Err() == nil {
		fmt.Fprintf(a.log, "%s was lost, and repaired after %v\n", dir, time.Since(began).Round(time.Second))
		_, err = c.Tool(nil, "server", "forget", lost)
	}
	a.nextLoss = time.Now().Add(lossEvery)
	return err
}

// serves reports whether the chunkserver with an ID is up.
func serves(s *wire.Status, id string) bool {
	return slices.ContainsFunc(s.Servers, func(v wire.ServerStatus) bool { return v.ID == id && v.State == "up" })
}

// replaceDisk empties the disk dir and kills its chunkserver, which 'varve up' restarts. It returns the chunkserver's
// old ID, or "" if none serves that disk.
func replaceDisk(c *testbed.Cluster, dir string) (id string, err error) {
	s, err := c.Status(nil)
	if err != nil {
		return "", err
	}
	for _, server := range s.Servers {
		for _, d := range server.Disks {
			if server.State == "up" && d.Path == dir && d.State == "ok" {
				id = server.ID
			}
		}
	}
	for _, pid := range c.Processes("chunkd") {
		args, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid)) // the process may have ended
		if id == "" || !slices.Contains(strings.Split(string(args), "\x00"), dir) {
			continue
		}
		return id, errors.Join(syscall.Kill(pid, syscall.SIGSTOP), os.Rename(dir, dir+".lost"), os.Mkdir(dir, 0o700),
			os.WriteFile(filepath.Join(dir, "new-disk"), nil, 0o600), syscall.Kill(pid, syscall.SIGKILL), os.RemoveAll(dir+".lost"))
	}
	return "", nil
}
