package system

import (
	"bufio"
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/varvefs/varve/internal/feed"
	"github.com/varvefs/varve/internal/feed/recorder"
	"github.com/varvefs/varve/internal/json"
	"github.com/varvefs/varve/test/rig/process"
	"github.com/varvefs/varve/test/rig/seeds"
	"github.com/varvefs/varve/test/rig/testbed"
	"github.com/varvefs/varve/wire"
)

// record starts a recorder of feedTop on the directory of a voter.
func (c *cluster) record(voter, to string) *process.Process {
	c.t.Helper()
	return c.background("changes-"+voter, program, "changes", "record", "--config", c.Config(),
		"--dir", filepath.Join(c.Dir, voter), "--of", feedTop, "--to", to)
}

// changes runs the reader to its end.
func (c *cluster) changes(dir string, args ...string) (out string, status int) {
	c.t.Helper()
	cmd := exec.Command(program, append([]string{"changes", c.mnt + dir}, args...)...)
	b, err := cmd.Output()
	if _, ok := errors.AsType[*exec.ExitError](err); !ok {
		c.must(err)
	}
	return strings.TrimSpace(string(b)), cmd.ProcessState.ExitCode()
}

// latest waits until a feed has begun, and returns its newest cursor.
func (c *cluster) latest(dir string) (cursor string) {
	c.t.Helper()
	c.until(time.Minute, "the feed begins", func() bool { cursor, _ = c.changes(dir, "--latest"); return cursor != "" })
	return cursor
}

// feedRun is a cluster with two recorders of one feed, and the model that a reader of that keeps.
type feedRun struct {
	*cluster
	recorders map[string]*process.Process // by voter
	long      time.Duration               // how long it runs; 0: it is the short test

	mu     sync.Mutex
	model  feedTree
	cursor string
	seen   map[string]int // records by kind, mount and credential
	err    error
}

// follow runs 'varve changes --follow' behind the cursor, and applies what it prints until stop kills it.
func (f *feedRun) follow() (stop func()) {
	var complaint bytes.Buffer
	cmd := exec.Command(program, "changes", f.mnt+"/audit", "--follow", "--after", f.cursor)
	cmd.Stderr = &complaint
	out, err := cmd.StdoutPipe()
	f.must(errors.Join(err, cmd.Start()))
	done := make(chan struct{})
	go func() {
		defer close(done)
		for in := bufio.NewReader(out); ; {
			line, err := in.ReadBytes('\n')
			if err != nil {
				break
			}
			f.take(line)
		}
		if _ = cmd.Wait(); cmd.ProcessState.Exited() {
			f.mu.Lock()
			defer f.mu.Unlock()
			f.err = errors.Join(f.err, fmt.Errorf("the reader has ended: %s", &complaint))
		}
	}()
	return func() { _ = cmd.Process.Kill(); <-done }
}

func (f *feedRun) take(line []byte) {
	f.mu.Lock()
	defer f.mu.Unlock()
	var r feed.Record
	err := json.Unmarshal(line, &r)
	if err == nil {
		err = f.model.apply(&r)
	}
	if err != nil && f.err == nil {
		f.err = fmt.Errorf("%s%w", line, err)
	}
	f.cursor = r.Cursor.String()
	for _, what := range []string{"records", string(r.Kind), "from " + r.Mount, "credential " + r.Credential} {
		f.seen[what]++
	}
}

// compare waits until the model equals a walk of the tree, and returns the size of that.
func (f *feedRun) compare() int {
	f.t.Helper()
	var walked feedTree
	err := f.Await(time.Minute, "the feed gives the tree", func() bool {
		var err error
		walked, err = walkFeedTree(f.mnt)
		f.mu.Lock()
		defer f.mu.Unlock()
		return f.err != nil || err == nil && maps.Equal(walked, f.model)
	})
	f.mu.Lock()
	defer f.mu.Unlock()
	if err = errors.Join(f.err, err); err != nil {
		for p := range maps.Keys(walked) {
			if walked[p] != f.model[p] {
				f.t.Errorf("%q is %+v, and in the model %+v", p, walked[p], f.model[p])
			}
		}
		f.t.Fatalf("%v; the tree has %d names, the model %d", err, len(walked), len(f.model))
	}
	return len(walked)
}

// awaitStandby waits until one recorder is up to date and the other stands by, and returns the voter of the first.
func (f *feedRun) awaitStandby() (active string) {
	f.t.Helper()
	f.must(f.AwaitStatus(nil, time.Minute, "one records, and one stands by", func(s *wire.Status) bool {
		return slices.ContainsFunc(s.Feeds, func(k wire.FeedStatus) bool {
			return k.Path == "/audit" && k.Recorder != "" && len(k.Standbys) == 1 && k.Lag < 5
		})
	}))
	for voter, p := range f.recorders {
		if log := p.Log(); strings.LastIndex(log, "msg=recording") > strings.LastIndex(log, "standing by") {
			active = voter
		}
	}
	return cmp.Or(active, "metalogger")
}

// endLostSession frees the lock of a killed recorder before its leases have passed.
func (f *feedRun) endLostSession() {
	f.t.Helper()
	var session string
	f.must(f.AwaitStatus(nil, time.Minute, "the recorder's session is lost", func(s *wire.Status) bool {
		for _, m := range s.Mounts {
			if m.Mount == recorder.Program && m.State == "lost" {
				session = m.Session
			}
		}
		return session != ""
	}))
	f.varve("endsession", session)
}

type feedFault struct {
	name   string
	strike func(f *feedRun, active string)
}

// feedFaults has first those of the short test.
var feedFaults = []feedFault{
	{"kill the recorder", func(f *feedRun, active string) {
		if f.recorders[active].Kill(); f.long == 0 {
			f.endLostSession()
		}
		f.recorders[active] = f.record(active, "/audit")
	}},
	{"kill the leader", func(f *feedRun, _ string) { f.must(syscall.Kill(f.awaitWhole().Pid, syscall.SIGKILL)) }},
	{"hand over", func(f *feedRun, _ string) { f.awaitWhole(); f.varve("master", "handover") }},
	{"kill the metalogger", func(f *feedRun, _ string) { f.awaitWhole(); f.kill("metalogger") }},
	{"stop the recorder", func(f *feedRun, active string) {
		f.must(f.recorders[active].Stop(syscall.SIGTERM))
		f.recorders[active] = f.record(active, "/audit")
	}},
	{"freeze the recorder until it has lost its lock", func(f *feedRun, active string) {
		segments := func() []uint64 { list, _ := feed.Segments(os.DirFS(f.mnt + "/audit")); return list }
		f.must(f.recorders[active].Signal(syscall.SIGSTOP))
		before := len(segments())
		f.until(time.Minute, "the standby takes over", func() bool { return len(segments()) > before })
		f.must(f.recorders[active].Signal(syscall.SIGCONT))
	}},
}

// TestFeed: the feed, applied to an empty model, equals a walk of the tree after each round of random changes on three
// mounts and a fault. A recorder on another voter, which no fault is aimed at, writes the same records into a second
// feed. VARVE_FEED is the duration of a long run.
func TestFeed(t *testing.T) { seeds.Run(t, testFeed) }

func testFeed(t *testing.T, seed uint64) {
	long, _ := time.ParseDuration(os.Getenv("VARVE_FEED"))
	lease, servers, steps := "3m", "1", 25 // no mount of the short test expires, however busy the machine is
	if long > 0 {
		lease, servers, steps = "1s", "2", 150 // a dead recorder keeps its lock for six leases
	}
	t.Setenv("VARVE_MASTER_SESSION_LEASE", lease)
	t.Setenv("VARVE_MASTER_IMAGE_EVERY", "10s")
	t.Setenv("VARVE_MASTER_IMAGES_KEPT", "100")
	c := start(t, "--ha", "--servers", servers, "--goal", servers)
	f := &feedRun{cluster: c, long: long, model: feedTree{}, seen: map[string]int{}, recorders: map[string]*process.Process{}}
	for _, voter := range []string{"metalogger", "master"} {
		f.recorders[voter] = c.record(voter, "/audit")
	}
	c.record("master2", "/second")
	f.cursor, _ = c.latest("/audit"), c.latest("/second")
	credential, third := filepath.Join(t.TempDir(), "credential"), t.TempDir()
	c.varve("client", "add", "lab", "--path", "/", "--out", credential)
	c.sh(fmt.Sprintf("mkdir $M%s $M/outside; %s mount --credential %s --state '' --log-file %s/third.log %s",
		feedTop, program, credential, c.Dir, third))
	t.Cleanup(func() { c.unmount(third) })
	mounts := []string{c.mnt, c.second(), third}
	// What the short test wants below does not depend on chance. Each call comes from another mount than the last.
	c.sh(fmt.Sprintf("echo x > %[1]s/a; sync %[1]s/a; chmod 600 %[2]s/a; mv %[3]s/a %[3]s/b; rm %[1]s/b",
		mounts[0]+feedTop, mounts[1]+feedTop, mounts[2]+feedTop))

	rng, begun, names := rand.New(rand.NewPCG(seed, 0)), time.Now(), 0
	for round := 0; round < 2 || time.Since(begun) < long; round++ {
		fault := feedFaults[round%len(feedFaults)]
		if round >= len(feedFaults) {
			fault = feedFaults[rng.IntN(len(feedFaults))]
		}
		names = max(names, f.round(fault, mounts, rng, steps))
		t.Logf("%v: %s; %d records so far", time.Since(begun).Round(time.Second), fault.name, f.seen["records"])
		f.seen["fault: "+fault.name]++
	}
	t.Logf("%v, up to %d names: %v", time.Since(begun).Round(time.Second), names, f.seen)
	want := []string{"create", "remove", "rename", "write", "attrib", "credential lab", "from " + mounts[0], "from " + mounts[1]}
	if long > 0 {
		want = append(want, "link", "clone", "restore", "exchange")
	}
	for _, what := range want {
		if f.seen[what] == 0 {
			t.Errorf("no record was of %q", what)
		}
	}
	c.until(time.Minute, "both feeds have the same records", func() bool {
		first, status1 := c.changes("/audit")
		second, status2 := c.changes("/second")
		return status1 == 0 && status2 == 0 && first == second && strings.Contains(first, f.cursor)
	})
}

// round changes the tree before, during and after a fault. It returns how many names it has compared then.
func (f *feedRun) round(fault feedFault, mounts []string, rng *rand.Rand, steps int) int {
	active := f.awaitStandby()
	defer f.follow()()
	var begun, changers sync.WaitGroup
	struck := make(chan struct{})
	for _, mount := range mounts {
		c, before := changer{rand.New(rand.NewPCG(rng.Uint64(), 0)), mount}, 1+rng.IntN(steps)
		begun.Add(1)
		changers.Go(func() {
			for range before {
				c.step()
			}
			begun.Done()
			for left := steps; left > 0; c.step() {
				select {
				case <-struck:
					left--
				case <-time.After(20 * time.Millisecond):
				}
			}
		})
	}
	func() {
		defer changers.Wait()
		defer close(struck)
		begun.Wait()
		fault.strike(f, active)
	}()
	return f.compare()
}

// TestFeedAfterABackup restores the master's directory, which takes the feed back with the tree.
func TestFeedAfterABackup(t *testing.T) {
	c := start(t, "--servers", "1", "--goal", "1")
	master, backup := filepath.Join(c.Dir, "master"), filepath.Join(t.TempDir(), "backup")
	recordOne := func(name string) (cursor string) {
		p := c.record("master", "/audit")
		before := c.latest("/audit")
		c.sh("mkdir -p $M" + feedTop + name)
		c.until(time.Minute, "the feed has "+name, func() bool {
			out, _ := c.changes("/audit", "--after", before)
			return strings.Contains(out, name)
		})
		c.must(p.Stop(syscall.SIGTERM))
		return c.latest("/audit")
	}
	kept := recordOne("/kept")
	c.down()
	c.sh("cp -a " + master + " " + backup)
	c.up()
	lost := recordOne("/lost")
	c.down()
	c.sh(fmt.Sprintf("mv %[1]s %[1]s.old; cp -a %[2]s %[1]s; %[3]s master recover --dir %[1]s --yes", master, backup, program))
	c.up()

	if out, status := c.changes("/audit", "--follow", "--after", lost); status != 3 || out != "" {
		t.Errorf("behind a cursor that the backup lacks: status %d, %q", status, out)
	}
	old := c.record("master.old", "/audit")
	c.must(old.Await("it refuses the directory", func() bool { return strings.Contains(old.Log(), "were undone") }))
	c.must(old.Stop(syscall.SIGTERM))
	if out, status := c.changes("/audit", "--after", kept); status != 0 || out != "" {
		t.Errorf("a recorder of the lost history has written: status %d, %q", status, out)
	}
	c.record("master", "/audit")
	if out, status := c.changes("/audit", "--follow", "--after", kept); status != 3 || !strings.Contains(out, `"kind":"gap"`) {
		t.Errorf("behind a cursor that it has: status %d, %q", status, out)
	}
	if out, status := c.changes("/audit", "--after", lost); status != 3 || out != "" {
		t.Errorf("behind a cursor whose number was given again: status %d, %q", status, out)
	}
	again := c.latest("/audit")
	c.sh("mkdir $M" + feedTop + "/new")
	c.until(time.Minute, "the feed goes on", func() bool {
		out, status := c.changes("/audit", "--after", again)
		return status == 0 && strings.Contains(out, feedTop+"/new")
	})
}

// TestFeedOfAnOlderMaster: its leader cannot say whether it was recovered, so nothing is recorded.
func TestFeedOfAnOlderMaster(t *testing.T) {
	today := program
	defer func() { program = today }()
	_, program = testbed.Released(t, "0.6.0")
	c := start(t, "--servers", "1", "--goal", "1")
	program = today
	p := c.record("master", "/audit")
	c.must(p.Await("it names the remedy", func() bool { return strings.Contains(p.Log(), "upgrade the masters") }))
	c.must(p.Stop(syscall.SIGTERM))
	if numbers, err := feed.Segments(os.DirFS(c.mnt + "/audit")); err != nil || len(numbers) > 0 {
		t.Errorf("it has written the segments %v; %v", numbers, err)
	}
}
