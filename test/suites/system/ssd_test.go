package system

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/varvefs/varve/internal/mount/layout"
	"github.com/varvefs/varve/test/rig/latency"
	"github.com/varvefs/varve/test/rig/testbed"
	"github.com/varvefs/varve/wire"
)

// TestSSDLostInACrash: only the replicas that were being written are copied again. A file that had no other replica is
// reported.
func TestSSDLostInACrash(t *testing.T) {
	c := newCluster(t, "--servers", "2", "--goal", "2", "--limit", "256MiB")
	c.UseSSDs()
	c.up()
	c.sh(`mkdir $M/one; for i in 1 2 3 4; do seq 20000 > $M/old$i; done`)
	c.varve("goal", "set", "1", c.mnt+"/one")
	c.sh(`for i in 1 2 3 4; do seq 20000 > $M/one/old$i; done`)
	c.down() // the chunkservers learn that these leases have ended
	c.up()

	synced := bytes.Repeat([]byte("new\n"), 1024)
	var files []*os.File
	for _, name := range []string{"log", "one/log"} {
		f, err := os.Create(filepath.Join(c.mnt, name))
		c.must(err)
		defer f.Close()
		_, err = f.Write(synced)
		c.must(err)
		c.must(f.Sync())
		files = append(files, f)
	}
	var victim wire.ServerStatus
	for _, s := range c.status().Servers {
		if strings.Contains(c.varve("fileinfo", files[1].Name()), s.Addr) {
			victim = s
		}
	}
	name := filepath.Base(victim.Disks[0].Path)
	c.stop(name)
	c.takeSSD(name)
	c.kill(name)
	c.awaitWaiting(1)
	c.varve("disk", "discard-log", "--all", "--force")
	for _, f := range files {
		c.must(f.Close())
	}

	c.must(c.AwaitStatus(nil, time.Minute, "all but one file are whole", func(s *wire.Status) bool {
		return strings.Contains(strings.Join(s.Problems, " "), "without the log on its SSD") && s.Safe == wire.LevelLost &&
			s.Chunks.Missing == 1 && replicatedBytes(victim.HTTP) > 0
	}))
	if n := replicatedBytes(victim.HTTP); n != len(synced) {
		t.Errorf("%d bytes were copied, want %d", n, len(synced))
	}
	if out, _ := c.try("missing"); strings.Count(out, "/one/log") != 1 || strings.Contains(out, "/old") {
		t.Errorf("varve missing:\n%s", out)
	}
	c.varve("filerepair", files[1].Name())
	c.sh(`cat $M/one/log > /dev/null`)
	c.healed(time.Minute)
	c.down()
	c.up()
	c.sh(`for f in $M/old? $M/one/old?; do seq 20000 | cmp - $f; done; cat $M/one/log > /dev/null`)
	if got, err := os.ReadFile(files[0].Name()); err != nil || !bytes.Equal(got, synced) {
		t.Errorf("the file with two copies has %d bytes; error: %v", len(got), err)
	}
}

// TestRepairAfterLostWrites: the mount has given up an unsynced write. Reads work at once, and fsync reports the loss.
func TestRepairAfterLostWrites(t *testing.T) {
	c := newCluster(t, "--servers", "1", "--goal", "1", "--limit", "256MiB")
	c.UseSSDs()
	c.up()
	path, page := filepath.Join(c.mnt, "log"), bytes.Repeat([]byte("new\n"), 1024)
	f, err := os.Create(path)
	c.must(err)
	defer f.Close()
	_, err = f.Write(page)
	c.must(errors.Join(err, f.Sync()))
	name := filepath.Base(c.status().Servers[0].Disks[0].Path)
	// No program can be started while the write waits for the disk: its process would close f.
	const discard = `until "$0" disk discard-log --all --force --config "$1" | grep 'are discarded'; do sleep 0.1; done`
	operator := c.background("operator", "sh", "-c", discard, c.Program, c.Config())
	c.stop(name)
	_, err = f.Write(page)
	c.must(err)
	c.takeSSD(name)
	c.kill(name)
	c.must(operator.Result())
	c.must(c.AwaitStatus(nil, time.Minute, "the file is named", func(s *wire.Status) bool {
		out, _ := c.try("missing")
		return s.Safe == wire.LevelLost && strings.Contains(out, "/log")
	}))
	_ = f.Close() // as if its program were killed

	c.varve("filerepair", path)
	later, err := os.Open(path)
	c.must(err)
	defer later.Close()
	if _, err := io.ReadAll(later); err != nil {
		t.Errorf("the first read: %v", err)
	}
	if err := later.Sync(); !errors.Is(err, syscall.EIO) {
		t.Errorf("fsync returns %v, want EIO", err)
	}
}

var replicatedMetric = regexp.MustCompile(`(?m)^varve_chunkd_replicated_bytes_total (\d+)`)

// replicatedBytes is what a chunkserver has copied from others since its start; 0 if it does not answer.
func replicatedBytes(addr string) (n int) {
	answer, err := http.Get(fmt.Sprintf("http://%s/metrics", addr))
	if err != nil {
		return 0
	}
	defer answer.Body.Close()
	text, _ := io.ReadAll(answer.Body)
	if m := replicatedMetric.FindSubmatch(text); m != nil {
		n, _ = strconv.Atoi(string(m[1]))
	}
	return n
}

// powerCut is a cluster with SSDs whose servers and mount have died at once, under synced writes.
type powerCut struct {
	*cluster
	servers []testbed.Server
	synced  map[string][]byte // by name: the bytes with which each open file must begin
	where   map[string]string // by name: their chunkservers, as 'varve fileinfo' has printed them
	addrs   map[string]string // of the chunkservers, by name
}

// newSSDCluster starts two chunkservers with SSDs, and writes a file "old" of which nothing is left in their logs.
func newSSDCluster(t *testing.T, goal string) *cluster {
	t.Helper()
	c := newCluster(t, "--servers", "2", "--goal", goal, "--limit", "256MiB")
	c.UseSSDs()
	c.up()
	c.sh(`seq 20000 > $M/old`)
	c.down() // the chunkservers learn that this lease has ended
	c.up()
	return c
}

// cutPower cuts the power while some new files are appended to.
func (c *cluster) cutPower(prefix string) *powerCut {
	c.t.Helper()
	p := &powerCut{c, c.Servers(), map[string][]byte{}, map[string]string{}, map[string]string{}}
	for _, s := range c.status().Servers {
		p.addrs[filepath.Base(s.Disks[0].Path)] = s.Addr
	}
	var mu sync.Mutex // guards p.synced
	var writers sync.WaitGroup
	for i := range 6 {
		name := fmt.Sprint(prefix, i)
		f, err := os.Create(filepath.Join(c.mnt, name))
		c.must(err)
		appendSynced := func(n int) error {
			record := fmt.Appendf(nil, "%s %999d\n", name, n)
			_, err := f.Write(record)
			if err = errors.Join(err, f.Sync()); err == nil {
				mu.Lock()
				defer mu.Unlock()
				p.synced[name] = append(p.synced[name], record...)
			}
			return err
		}
		c.must(appendSynced(0))
		p.where[name] = c.varve("fileinfo", f.Name())
		writers.Go(func() {
			defer f.Close()
			for n := 1; appendSynced(n) == nil; n++ {
				time.Sleep(5 * time.Millisecond)
			}
		})
	}
	c.until(time.Minute, "the last file has grown", func() bool {
		mu.Lock()
		defer mu.Unlock()
		return len(p.synced[prefix+"5"]) > 20_000
	})
	c.must(c.CutPower())
	c.killAll()
	c.must(syscall.Unmount(c.mnt, syscall.MNT_FORCE|syscall.MNT_DETACH))
	writers.Wait()
	return p
}

// takeSSD moves the files of a chunkserver's SSD to a directory in which no server looks, and returns that.
func (c *cluster) takeSSD(server string) string {
	c.t.Helper()
	away := filepath.Join(c.t.TempDir(), "away")
	c.must(errors.Join(os.Rename(c.SSD(server), away), os.Mkdir(c.SSD(server), 0o700)))
	return away
}

// awaitWaiting waits until the given number of disks wait for their write-ahead logs.
func (c *cluster) awaitWaiting(disks int) {
	c.t.Helper()
	c.until(time.Minute, fmt.Sprint(disks, " disks wait for their logs"), func() bool {
		out, _ := c.try("status", "--json")
		return strings.Count(out, `"awaits_log": true`) == disks
	})
}

func (p *powerCut) awaitServing() {
	p.t.Helper()
	p.must(p.AwaitStatus(nil, time.Minute, "both disks serve", func(s *wire.Status) bool { return testbed.DisksServing(s) == 2 }))
}

// on lists the files that had a copy on some chunkservers.
func (p *powerCut) on(servers ...string) (names []string) {
	for name, info := range p.where {
		if slices.ContainsFunc(servers, func(s string) bool { return strings.Contains(info, p.addrs[s]) }) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

var listedFile = regexp.MustCompile(`(?m) /(\w+)$`)

// listed returns the files that a tool names.
func (p *powerCut) listed(args ...string) (names []string) {
	out, _ := p.try(args...) // 'varve missing' fails if there are any
	for _, m := range listedFile.FindAllStringSubmatch(out, -1) {
		names = append(names, m[1])
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// mountAnew mounts the cluster until the test ends.
func (p *powerCut) mountAnew() {
	p.t.Helper()
	p.must(p.Mount(nil, p.mnt))
	p.t.Cleanup(func() { p.must(p.Unmount(p.mnt)) })
}

// wantWhole checks that all files except those in but have their synced data, and that no file is reported as missing.
func (p *powerCut) wantWhole(but ...string) {
	p.t.Helper()
	for name, want := range p.synced {
		got, err := os.ReadFile(filepath.Join(p.mnt, name))
		if err != nil || !bytes.HasPrefix(got, want) && !slices.Contains(but, name) {
			p.t.Errorf("%s has %d bytes, which do not begin with the %d that were synced; error: %v", name, len(got), len(want), err)
		}
	}
	p.sh(`seq 20000 | cmp - $M/old`)
	if names := p.listed("missing"); len(names) > 0 {
		p.t.Errorf("missing: %v", names)
	}
}

// discardAndRepair gives up the logs for which some disks wait, and with them the last writes of some files.
func (p *powerCut) discardAndRepair(disks int, files []string, whenServing func()) {
	p.t.Helper()
	p.awaitWaiting(disks)
	p.until(time.Minute, fmt.Sprint("'varve disk discard-log' lists ", files), func() bool {
		return slices.Equal(p.listed("disk", "discard-log", "--all"), files)
	})
	p.awaitWaiting(disks)
	p.varve("disk", "discard-log", "--all", "--force")
	p.awaitServing()
	whenServing()
	p.until(time.Minute, fmt.Sprint("'varve missing' names ", files), func() bool { return slices.Equal(p.listed("missing"), files) })

	p.mountAnew()
	for _, name := range files {
		path, began := filepath.Join(p.mnt, name), time.Now()
		// A reader that did not know of the loss would wait for twice layout.GoneFor.
		if _, err := os.ReadFile(path); !errors.Is(err, syscall.EIO) || time.Since(began) > min(latency.Bound(time.Second), layout.GoneFor) {
			p.t.Errorf("reading %s: %v after %v, want EIO at once", name, err, time.Since(began))
		}
		p.varve("filerepair", path)
	}
	p.wantWhole(files...)
}

// TestSSDsLateAfterAPowerCut: the disks wait for their logs, and nothing is lost.
func TestSSDsLateAfterAPowerCut(t *testing.T) {
	p := newSSDCluster(t, "2").cutPower("log")
	away := map[string]string{"chunkd1": p.takeSSD("chunkd1"), "chunkd2": p.takeSSD("chunkd2")}
	p.must(p.Up(p.args...))
	p.awaitWaiting(2)
	for server, dir := range away {
		p.must(errors.Join(os.Rename(p.SSD(server), dir+"-mount-point"), os.Rename(dir, p.SSD(server))))
	}
	p.awaitServing()
	p.mountAnew()
	p.wantWhole()
}

// TestAllSSDsLostInAPowerCut: only the operator gives the logs up, and then the files of the dead mount are named.
func TestAllSSDsLostInAPowerCut(t *testing.T) {
	p := newSSDCluster(t, "2").cutPower("log")
	p.takeSSD("chunkd1")
	p.takeSSD("chunkd2")
	p.must(p.Up(p.args...))
	p.discardAndRepair(2, p.on("chunkd1", "chunkd2"), func() {})
}

// TestHardDiskMovedAfterAPowerCut: the other chunkserver takes the disk in, but does not get its SSD.
func TestHardDiskMovedAfterAPowerCut(t *testing.T) {
	move := func(t *testing.T) (p *powerCut, from, to, oldSSD string) {
		t.Helper()
		p, from, to = newSSDCluster(t, "1").cutPower("log"), "chunkd1", "chunkd2"
		if len(p.on(from)) == 0 {
			from, to = to, from
		}
		oldSSD = p.takeSSD(from)
		left := slices.DeleteFunc(p.servers, func(s testbed.Server) bool { return s.Name == from })
		start, err := p.Prepare(left, func(string) []string {
			return []string{"--dirs", filepath.Join(p.Dir, to) + "," + filepath.Join(p.Dir, from)}
		})
		p.must(err)
		t.Cleanup(p.killAll)
		p.must(start())
		return p, from, to, oldSSD
	}
	t.Run("its log is copied", func(t *testing.T) {
		p, from, to, oldSSD := move(t)
		p.awaitWaiting(1)
		p.sh(fmt.Sprint(p.Program, " ssd copy ", oldSSD, " ", p.SSD(to)))
		p.awaitServing()
		p.varve("server", "forget", p.addrs[from])
		p.mountAnew()
		p.wantWhole()
	})
	t.Run("its log is discarded", func(t *testing.T) {
		p, from, _, _ := move(t)
		p.discardAndRepair(1, p.on(from), func() { p.varve("server", "forget", "--force", p.addrs[from]) })
	})
}

var replayedEntries = regexp.MustCompile(`msg="write-ahead log replayed".* entries=[1-9]`)

// TestLogsOfRelease6: this version replays what 0.6.0 has only in its logs, and 0.6.0 opens the disks after a clean
// stop.
func TestLogsOfRelease6(t *testing.T) {
	_, released := testbed.Released(t, "0.6.0")
	for _, kind := range []string{"directory", "device"} {
		t.Run(kind, func(t *testing.T) {
			c := newCluster(t, "--servers", "2", "--goal", "1", "--limit", "256MiB")
			if c.UseSSDs(); kind == "device" {
				c.sh(fmt.Sprint("mkdir ", c.SSD(""), "; truncate -s 80M ", c.SSD("chunkd1"), " ", c.SSD("chunkd2")))
			}
			// A cut may come just when the hard disks have caught up.
			for round, replayed := 0, false; !replayed; round++ {
				if c.Program = released; round == 10 {
					t.Fatal("no write was only in a log")
				}
				c.up()
				c.sh(`seq 20000 > $M/old; sync $M/old`)
				p := c.cutPower(fmt.Sprint("log", round))
				for _, c.Program = range []string{program, released} {
					c.up()
					p.awaitServing()
					p.wantWhole()
					c.down()
				}
				log, err := os.ReadFile(filepath.Join(c.Dir, "chunkd1.log"))
				c.must(err)
				replayed = replayedEntries.Match(log)
			}
		})
	}
}
