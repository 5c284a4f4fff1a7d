package main

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/varvefs/varve/internal/json"
	"github.com/varvefs/varve/test/rig/process"
	"github.com/varvefs/varve/test/rig/testbed"
	"github.com/varvefs/varve/wire"
)

// allMishaps lists the mishaps of the fault "power". All servers are killed at once during synced writes, and every
// chunkserver restarts with the same mishap, such as a late SSD. Once they serve, the power fails again and the mishap
// is undone. No device breaks, so nothing may be lost.

const allMishaps = "late,renamed,swapped,slow,resized,disks,memory"

// mishap is a change that the chunkservers find when they start after a power cut, such as renamed SSDs.
type mishap struct {
	text  string
	flags func(server string) []string // extra flags for a chunkserver; may be nil
	env   []string
	disks int // number of extra disks of each chunkserver

	// start, if not nil, wraps the start of the servers, and must call servers.
	start func(servers func() error) error
	undo  func() error // reverts the mishap before the next start; may be nil
}

// nextMishap returns the mishaps in turn, so that even a short run has all of them.
func (a *arena) nextMishap(c *testbed.Cluster, rnd *rand.Rand) (mishap, error) {
	name := a.mishaps[a.powerCuts%len(a.mishaps)]
	a.powerCuts++
	root := 1 + rnd.IntN(6)
	length := time.Duration(root*root) * time.Second // 1 to 36 s, to pass each timeout of a server's start
	switch name {
	case "late":
		return mishap{text: fmt.Sprint("the SSDs are late by ", length), start: a.during(length, (*ssdMount).unmount, (*ssdMount).mount)}, nil
	case "renamed":
		start := func(servers func() error) error { return errors.Join(a.renameSSDs(c, "", "-renamed"), servers()) }
		return mishap{text: "the SSDs are renamed", start: start, undo: func() error { return a.renameSSDs(c, "-renamed", "") }}, nil
	case "swapped":
		next := func(server string) []string {
			n := 0
			_, _ = fmt.Sscanf(server, "chunkd%d", &n) // 'varve up' names its chunkservers so
			return []string{"--ssd", c.SSD(fmt.Sprint("chunkd", n%a.daemons["chunkd"]+1))}
		}
		return mishap{text: "the SSDs are swapped", flags: next}, nil
	case "slow":
		delay := func(d time.Duration) func(*ssdMount) error {
			return func(m *ssdMount) error { m.delay.Store(int64(d)); return nil }
		}
		text := fmt.Sprintf("the SSDs take %v for each operation, for %v", length/16, length)
		return mishap{text: text, start: a.during(length, delay(length/16), delay(0))}, nil
	case "resized":
		return a.resizeSSDs(rnd), nil
	case "disks":
		return moreDisks(c, 1+rnd.IntN(3)), nil
	case "memory":
		mib := 128 << rnd.IntN(3)
		env := []string{fmt.Sprintf("GOMEMLIMIT=%dMiB", mib), fmt.Sprintf("VARVE_CHUNKD_READ_CACHE=%dMiB", mib/4)}
		return mishap{text: fmt.Sprintf("the servers have %d MiB of memory", mib), env: env}, nil
	}
	return mishap{}, fmt.Errorf("-mishaps has %q, which is not one of %s", name, allMishaps)
}

// during returns a mishap.start that calls begin on all SSDs, starts the servers, and calls end after length.
func (a *arena) during(length time.Duration, begin, end func(*ssdMount) error) func(func() error) error {
	return func(servers func() error) error {
		err := errors.Join(a.eachSSD(begin), servers())
		time.Sleep(length)
		return errors.Join(err, a.eachSSD(end))
	}
}

// renameSSDs changes the suffix of the SSDs' device names or mount points.
func (a *arena) renameSSDs(c *testbed.Cluster, from, to string) (err error) {
	for i := range a.daemons["chunkd"] {
		path := c.SSD(fmt.Sprint("chunkd", i+1))
		if a.devices {
			err = errors.Join(err, os.Rename(path+from, path+to))
			continue
		}
		m := a.ssds[i]
		err = errors.Join(err, m.unmount())
		m.dir = path + to
		err = errors.Join(err, m.mount())
	}
	return err
}

// resizeSSDs changes chunkd.ssd-size, or leaves it to its default and changes the size of the file systems or devices.
func (a *arena) resizeSSDs(rnd *rand.Rand) (m mishap) {
	size, mib := "0", int64(72+rnd.IntN(48))
	switch {
	case rnd.IntN(2) == 0:
		size = fmt.Sprint(mib, "MiB")
		m.text = "ssd-size is " + size
	case a.devices:
		a.deviceSize += 8 << 20 // only grow: a device that has shrunk has lost data
		m.text = fmt.Sprintf("the devices have %d MiB", a.deviceSize>>20)
		m.start = func(servers func() error) error { return errors.Join(a.makeDevices(), servers()) }
	default:
		m.text = fmt.Sprintf("the file systems of the SSDs have %d MiB", 2*mib)
		m.start = func(servers func() error) error {
			for _, ssd := range a.ssds {
				ssd.size.Store(2 * mib << 20)
			}
			return servers()
		}
	}
	m.flags = func(string) []string { return []string{"--ssd-size", size} }
	return m
}

// moreDisks returns a mishap that adds n disks to each chunkserver. They are marked for draining, so they get
// write-ahead logs, but no chunks that would vanish with them at the next start.
func moreDisks(c *testbed.Cluster, n int) mishap {
	return mishap{text: fmt.Sprintf("the servers have %d disks", 1+n), disks: n, flags: func(server string) []string {
		dirs := []string{filepath.Join(c.Dir, server)}
		for i := range n {
			dirs = append(dirs, "*"+filepath.Join(c.Dir, fmt.Sprintf("%s-%c", server, 'b'+i)))
		}
		return []string{"--dirs", strings.Join(dirs, ",")}
	}}
}

// cutPower injects the fault "power": it kills all servers twice, with a mishap in between, and checks that no synced
// write is lost. The files' steps go on meanwhile.
func (a *arena) cutPower(c *testbed.Cluster, rnd *rand.Rand) error {
	m, err := a.nextMishap(c, rnd)
	if err != nil {
		return err
	}
	start, err := a.prepare(c, m)
	if err != nil {
		return err
	}
	on := rnd.IntN(a.writers())
	load := startSyncers(a.mounts[on].dir, rnd.Uint64())
	defer load.stopped.Store(true)
	cut := func(start func() error, disks int) error {
		if err := errors.Join(a.cutUnder(c, load, rnd), start()); err != nil {
			return err
		}
		return awaitWhole(c, disks*a.daemons["chunkd"])
	}
	restore := func() (err error) {
		if m.undo != nil {
			err = m.undo()
		}
		return errors.Join(err, c.RestorePower())
	}
	fmt.Fprintf(a.log, "%s: the power is cut, and %s\n", time.Now().Format(time.DateTime), m.text)
	if err := cut(start, 1+m.disks); err != nil {
		return errors.Join(fmt.Errorf("after the power cut, when %s: %w", m.text, err), c.CutPower(), restore())
	}
	if err = cut(restore, 1); err == nil {
		err = load.check(a.mounts[(on+1)%len(a.mounts)].dir) // another mount has none of the data cached
	}
	if err != nil {
		return fmt.Errorf("after the second power cut, when it is no longer so that %s: %w", m.text, err)
	}
	a.syncedWrites += load.writes.Load()
	return forgetMissingDisks(c)
}

// forgetMissingDisks forgets the disks that moreDisks had added. They keep their logs, and replay them when they are
// added again.
func forgetMissingDisks(c *testbed.Cluster) error {
	s, err := c.Status(nil)
	for _, server := range s.Servers {
		for _, d := range server.Disks {
			if d.State == wire.DiskMissing {
				_, failure := c.Tool(nil, "disk", "forget", server.Addr+d.Path)
				err = errors.Join(err, failure)
			}
		}
	}
	return err
}

// prepare returns a function that starts the servers with the mishap m, after a power cut.
func (a *arena) prepare(c *testbed.Cluster, m mishap) (start func() error, err error) {
	var servers []testbed.Server
	err = c.Await(time.Minute, "all servers run", func() bool {
		servers = c.Servers()
		return len(servers) == a.daemons["chunkd"]+a.voters
	})
	if err != nil {
		return nil, err
	}
	own := &testbed.Cluster{Program: c.Program, Dir: c.Dir, Env: slices.Concat(c.Env, m.env, []string{a.disabler.env("masters", a.powerCuts, "starts")})}
	plain, err := own.Prepare(servers, m.flags)
	if m.start == nil {
		return plain, err
	}
	return func() error { return m.start(plain) }, err
}

// cutUnder cuts the power once load has synced a random number of further writes.
func (a *arena) cutUnder(c *testbed.Cluster, load *syncers, rnd *rand.Rand) error {
	enough := load.writes.Load() + int64(20+rnd.IntN(200))
	err := process.Await(longest, "writes are synced", func() bool { return load.writes.Load() >= enough || load.stopped.Load() })
	a.countShared(c)
	a.mu.Lock()
	a.kills = append(a.kills, kill{time.Now(), "site"})
	a.mu.Unlock()
	return errors.Join(err, c.CutPower())
}

// awaitWhole waits until the given number of disks serve and no chunk is missing, without an operator's help. It asks
// over HTTP, since starting a process could block: see testbed.Cluster.Prepare.
func awaitWhole(c *testbed.Cluster, disks int) error {
	var s wire.Status
	err := process.Await(time.Minute, "all disks serve, and no file is missing", func() bool {
		s = wire.Status{}
		return json.Unmarshal(getFromMaster(c, "/api/status"), &s) == nil && testbed.DisksServing(&s) == disks && s.Chunks.Missing == 0
	})
	if err != nil {
		return fmt.Errorf("%w\n%s", err, strings.Join(s.Problems, "\n"))
	}
	return nil
}

// syncers append to files and overwrite them, with an fsync after each small write.
type syncers struct {
	writes  atomic.Int64 // number of synced writes
	stopped atomic.Bool  // by the caller, or by an error
	done    sync.WaitGroup
	files   [4]struct {
		name string
		data []byte
		err  error
	}
}

func startSyncers(dir string, seed uint64) *syncers {
	s := new(syncers)
	for i := range s.files {
		f := &s.files[i]
		f.name = fmt.Sprintf("synced-%x-%d", seed, i)
		s.done.Go(func() {
			defer s.stopped.Store(true)
			f.data, f.err = s.write(filepath.Join(dir, f.name), rand.New(rand.NewPCG(seed, uint64(i))))
		})
	}
	return s
}

// write writes to a new file and syncs it until s is stopped. It returns what the file must then hold.
func (s *syncers) write(path string, rnd *rand.Rand) (data []byte, err error) {
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o644)
	if err != nil {
		return nil, err
	}
	for ; err == nil && !s.stopped.Load(); time.Sleep(5 * time.Millisecond) {
		p, off := bytes.Repeat([]byte{byte(1 + rnd.IntN(255))}, 1+rnd.IntN(6000)), min(rnd.IntN(2*len(data)+1), len(data))
		data = append(data, p[copy(data[off:], p):]...)
		_, err = f.WriteAt(p, int64(off))
		err = errors.Join(err, f.Sync())
		s.writes.Add(1)
	}
	return data, errors.Join(err, f.Close())
}

// check stops the writers, compares the files in dir with what was written, and removes them.
func (s *syncers) check(dir string) (err error) {
	s.stopped.Store(true)
	s.done.Wait()
	for _, f := range s.files {
		got, failure := os.ReadFile(filepath.Join(dir, f.name))
		if failure == nil && !bytes.Equal(got, f.data) {
			failure = fmt.Errorf("%s has %d bytes, which are not the %d that were synced", f.name, len(got), len(f.data))
		}
		err = errors.Join(err, f.err, failure, os.Remove(filepath.Join(dir, f.name)))
	}
	return err
}
