package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"github.com/varvefs/varve/internal/chunkd/wal"
	"github.com/varvefs/varve/test/rig/process"
	"github.com/varvefs/varve/test/rig/testbed"
	"github.com/varvefs/varve/wire"
)

// The fault "ssd": the disks count as hard disks, and each chunkserver has an SSD. The SSD fails or hangs while its
// server runs. Or the server is killed, and restarts with an SSD that is empty, outdated, or another server's.

const (
	ssdFaults = ",ssd,ssd,ssd,power,power"

	// comparison is how long it takes to compare a restarted chunkserver's replicas with the others. Only that
	// comparison detects a slightly outdated SSD, so no other replica may be in doubt meanwhile.
	comparison = 8 * time.Second
)

// mountSSDs gives SSDs to the chunkservers that Up is going to start. Whole devices are files in one mount.
func (a *arena) mountSSDs(c *testbed.Cluster) error {
	c.UseSSDs()
	// On a real host a chunkserver has a state directory, but 'varve up' gives it none.
	c.Env = append(c.Env, "VARVE_CHUNKD_STATE="+filepath.Join(c.Dir, "mount-points"))
	// The backing files lie where a chunkserver does not search for a missing write-ahead log.
	backing := func(name string) string { return filepath.Join(c.Dir, "media", name, "files") }
	if a.devices {
		a.ssds, a.deviceSize = []*ssdMount{{dir: c.SSD(""), backing: backing("all")}}, 192<<20
		return errors.Join(a.ssds[0].mount(), a.makeDevices())
	}
	for i := range a.daemons["chunkd"] {
		name := fmt.Sprint("chunkd", i+1)
		a.ssds = append(a.ssds, &ssdMount{dir: c.SSD(name), backing: backing(name)})
	}
	return a.eachSSD((*ssdMount).mount)
}

// makeDevices makes the files that stand for whole devices, or gives them a new size.
func (a *arena) makeDevices() error {
	for i := range a.daemons["chunkd"] {
		f, err := os.OpenFile(filepath.Join(a.ssds[0].backing, fmt.Sprint("chunkd", i+1)), os.O_WRONLY|os.O_CREATE, 0o600)
		if err == nil {
			err = errors.Join(f.Truncate(a.deviceSize), f.Close())
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (a *arena) eachSSD(do func(*ssdMount) error) (err error) {
	for _, m := range a.ssds {
		if failure := do(m); failure != nil {
			err = errors.Join(err, fmt.Errorf("SSD %s: %w", m.dir, failure))
		}
	}
	return err
}

// loseSSD injects a random fault into one SSD, while the files' steps go on.
func (a *arena) loseSSD(ctx context.Context, c *testbed.Cluster, rnd *rand.Rand) (err error) {
	i, fate, length := rnd.IntN(len(a.ssds)), rnd.IntN(6), time.Duration(rnd.IntN(4000))*time.Millisecond
	m, other := a.ssds[i], a.ssds[(i+1)%len(a.ssds)]
	what, happened, whose := "", true, filepath.Base(m.dir)
	if a.devices { // devices share one mount, so they fail and hang together, and have no files to replace
		fate, whose = fate%2, "each server"
	}
	switch fate {
	case 0:
		what = "has failed"
		m.fail(length)
	case 1:
		what = "has hung"
		m.hang(2 * length)
	case 2, 3:
		what = "was empty after a crash"
		happened, err = a.crashWith(ctx, c, m, func() ([]byte, error) { return nil, nil })
	case 4:
		what = "was another server's after a crash"
		happened, err = a.crashWith(ctx, c, m, other.log)
	case 5:
		what = "was outdated after a crash"
		time.Sleep(comparison)
		defer time.Sleep(comparison)
		happened, err = a.crashWith(ctx, c, m, func() ([]byte, error) {
			defer time.Sleep(length * length / (8 * time.Second)) // how outdated the log gets: up to 2 s
			return m.log()
		})
	}
	if happened && err == nil {
		fmt.Fprintf(a.log, "%s: the SSD of %s %s\n", time.Now().Format(time.DateTime), whose, what)
	}
	return err
}

// logFile returns the path of the newest write-ahead log on the SSD, or "". Older ones belong to replaced disks.
func (m *ssdMount) logFile() (newest string) {
	names, _ := filepath.Glob(filepath.Join(m.backing, wal.FilePrefix+"*"))
	var at time.Time
	for _, name := range names {
		if info, err := os.Stat(name); err == nil && info.ModTime().After(at) {
			newest, at = name, info.ModTime()
		}
	}
	return newest
}

// log returns the contents of the newest write-ahead log on the SSD, or nil if there is none.
func (m *ssdMount) log() ([]byte, error) {
	data, err := os.ReadFile(m.logFile())
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	return data, err
}

// crashWith waits until all chunks have two replicas, kills the SSD's chunkserver, and leaves only the log from get on
// the SSD. It then waits for the repair. It does nothing if the first wait times out.
func (a *arena) crashWith(ctx context.Context, c *testbed.Cluster, m *ssdMount, get func() ([]byte, error)) (crashed bool, err error) {
	whole := func(s *wire.Status) bool {
		opening := func(v wire.ServerStatus) bool {
			return v.State == "up" && slices.ContainsFunc(v.Disks, func(d wire.DiskStatus) bool { return d.State != "ok" })
		}
		return ctx.Err() != nil || testbed.ServersUp(s) == len(a.ssds) && s.Chunks.UnderGoal+s.Chunks.Missing == 0 &&
			!slices.ContainsFunc(s.Servers, opening)
	}
	if c.AwaitStatus(nil, 20*time.Second, "two copies of all chunks", whole) != nil || ctx.Err() != nil {
		return false, nil
	}
	log, err := get()
	pids := c.Processes(filepath.Base(m.dir))
	if err != nil || len(pids) != 1 {
		return false, err
	}
	a.mu.Lock()
	a.kills = append(a.kills, kill{time.Now(), "chunkd"})
	a.mu.Unlock()
	// 'varve up' restarts the chunkserver at once, so replace the files while it is stopped, before killing it.
	err = errors.Join(syscall.Kill(pids[0], syscall.SIGSTOP), m.replaceFiles(log), syscall.Kill(pids[0], syscall.SIGKILL))
	if err = errors.Join(err, process.AwaitEnd(pids...)); err != nil {
		return true, err
	}
	return true, c.AwaitStatus(nil, 5*time.Minute, "the repair after a lost SSD", func(s *wire.Status) bool {
		return whole(s) && !slices.ContainsFunc(s.Servers, func(v wire.ServerStatus) bool { return v.Pid == pids[0] })
	})
}

// replaceFiles removes all files of the SSD, and writes log as the write-ahead log unless it is nil. Writes under way
// go to the removed files.
func (m *ssdMount) replaceFiles(log []byte) error {
	logFile := m.logFile()
	names, err := filepath.Glob(filepath.Join(m.backing, "*"))
	for _, name := range names {
		err = errors.Join(err, os.Remove(name))
	}
	if log == nil || logFile == "" {
		return err
	}
	return errors.Join(err, os.WriteFile(logFile, log, 0o600))
}
