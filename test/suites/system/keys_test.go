package system

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/varvefs/varve/internal/json"
	"github.com/varvefs/varve/test/rig/ports"
	"github.com/varvefs/varve/test/rig/process"
	"github.com/varvefs/varve/test/rig/testbed"
	"github.com/varvefs/varve/wire"
)

// crossLoad writes through each of two mounts and verifies through the other, until stop is called. One file on each
// mount stays open, so that its tokens grow old.
func crossLoad(t *testing.T, dir string, mounts [2]string) (rounds *atomic.Int64, stop func()) {
	var over atomic.Bool
	var wg sync.WaitGroup
	rounds = new(atomic.Int64)
	for i := range mounts {
		name := fmt.Sprint(dir, i)
		here, there := filepath.Join(mounts[i], name), filepath.Join(mounts[1-i], name)
		w := newWorker(here, uint64(i))
		f, err := os.Create(here + ".log")
		if err = errors.Join(err, os.Mkdir(here, 0o755)); err != nil {
			t.Fatal(err)
		}
		wg.Go(func() {
			defer f.Close()
			var want []byte
			for n := 0; !over.Load() && err == nil; n++ {
				w.dir, want = here, fmt.Appendf(want, "%09d\n", n)
				_, err = f.Write(want[10*n:])
				err = errors.Join(err, f.Sync(), w.step())
				w.dir = there
				err = errors.Join(err, w.check())
				rounds.Add(1)
				pace(50 * time.Millisecond)
			}
			got, readErr := os.ReadFile(there + ".log")
			if err = errors.Join(err, readErr); err != nil || !bytes.Equal(got, want) {
				t.Errorf("%s: %d of %d bytes, %v", here, len(got), len(want), err)
			}
		})
	}
	stop = func() { over.Store(true); wg.Wait() }
	t.Cleanup(stop)
	return rounds, stop
}

// goesOn waits until the load has made some more rounds.
func (c *cluster) goesOn(rounds *atomic.Int64) {
	c.t.Helper()
	enough := rounds.Load() + 6
	c.until(time.Minute, "the programs go on", func() bool { return rounds.Load() >= enough || c.t.Failed() })
}

// The key of 'varve up' is changed by one command. Files that were open go on with new tokens, and a credential from
// before the change still mounts.
func TestKeyChange(t *testing.T) {
	c := start(t, "--servers", "2")
	dir := t.TempDir()
	file, mnt, key := filepath.Join(dir, "file"), filepath.Join(dir, "mnt"), filepath.Join(c.Dir, "cluster.key")
	c.varve("client", "add", "a", "--path", "/", "--out", file)
	mount := fmt.Sprintf("%s mount --credential %s --state %s --log-file %[3]s/log %s", program, file, dir, mnt)
	c.sh(fmt.Sprintf("mkdir %s; cp %s %s/old; %s", mnt, key, dir, mount))
	t.Cleanup(func() { _ = syscall.Unmount(mnt, syscall.MNT_DETACH) })
	c.sh("echo late | dd of=$M/sparse seek=9000 conv=fsync")
	early, err := os.Open(filepath.Join(mnt, "sparse"))
	if err != nil {
		t.Fatal(err)
	}
	defer early.Close()
	rounds, stop := crossLoad(t, "w", [2]string{c.mnt, mnt})

	c.says("Stopped at the step install", "key", "change", "--until", "install")
	c.says("step 1 of 3, install, confirmed by 4 of 4", "status")
	c.says("The cluster key is", "key", "change")
	c.goesOn(rounds)
	stop()
	got := make([]byte, 5)
	if _, err := early.ReadAt(got, 9000*512); err != nil || string(got) != "late\n" {
		t.Errorf("a read with a token of the old key: %q, %v", got, err)
	}
	_ = early.Close()
	out, _ := c.try("status", "--key-file", filepath.Join(dir, "old"))
	if !strings.Contains(out, "different cluster key") {
		t.Errorf("with the old key: %s", out)
	}
	c.says("opens nothing any more; 0 left behind", "events", "--kind", "key")
	c.sh(fmt.Sprintf("fails test -e %s.new; umount %s; %s; grep late %[2]s/sparse; umount %[2]s", key, mnt, mount))
	c.sh(fmt.Sprintf("fails grep -raF -f %s %s/master", key, c.Dir))
}

// keyHosts is a cluster in which each process has key files of its own. Those of the tools are the operator's.
type keyHosts struct {
	*cluster
	args    map[string][]string
	running map[string]*process.Process
}

var keyServers = []string{"m1", "m2", "m3", "c1", "c2", "c3", "c4"}

func newKeyHosts(t *testing.T) *keyHosts {
	h := &keyHosts{newCluster(t), map[string][]string{}, map[string]*process.Process{}}
	var clients, servers, voters, seeds []string
	for i, name := range keyServers[:3] {
		raft, gossip := ports.Free(t), ports.Free(t)
		voters, seeds = append(voters, fmt.Sprintf("%d=%s", i+1, raft)), append(seeds, gossip)
		args := []string{"metalogger"}
		if i < 2 {
			clients, servers = append(clients, ports.Free(t)), append(servers, ports.Free(t))
			args = []string{"master", "--clients", clients[i], "--chunkservers", servers[i]}
		}
		h.args[name] = append(args, "--id", fmt.Sprint(i+1), "--raft", raft, "--gossip", gossip, "--name", name,
			"--http", ports.Free(t), "--dir", h.at(name+"/data"))
	}
	for _, name := range keyServers[3:] {
		h.args[name] = []string{
			"chunkd", "--dirs", h.at(name + "/data"), "--listen", ports.Free(t), "--http", ports.Free(t),
			"--host", name, "--limit", "2GiB", "--masters", strings.Join(servers, ","),
		}
	}
	h.args["key"] = []string{"mount", "--foreground", "--state", h.at("key"), h.at("key/mnt")}
	h.args["pin"] = []string{"mount", "--foreground", "--state", h.at("pin"), h.at("pin/mnt")}
	h.args["pin"] = append(h.args["pin"], "--credential", h.at("pin/file"))
	list := func(l []string) string { return `["` + strings.Join(l, `", "`) + `"]` }
	config := fmt.Sprintf("[cluster]\nmasters = %s\nvoters = %s\nseeds = %s\nkey-file = %q\n",
		list(clients), list(voters), list(seeds), h.at("cluster.key"))
	if err := os.WriteFile(h.at("client.toml"), []byte(config), 0o600); err != nil {
		t.Fatal(err)
	}
	h.varve("init")
	h.do("mkdir -p {key,pin}/mnt {m1,m2,m3,c1,c2,c3,c4}/data; for h in key m? c?; do cp cluster.key $h; done")
	t.Cleanup(func() {
		h.end(syscall.SIGTERM, "key", "pin")
		h.end(syscall.SIGTERM, keyServers...)
	})
	return h
}

func (h *keyHosts) at(name string) string { return filepath.Join(h.Dir, name) }

func (h *keyHosts) do(script string) { h.t.Helper(); h.sh("cd " + h.Dir + "; " + script) }

// run starts processes, and waits for those that mount.
func (h *keyHosts) run(names ...string) {
	h.t.Helper()
	for _, name := range names {
		cmd := exec.Command(program, append(h.args[name], "--config", h.at("client.toml"))...)
		cmd.Env = append(os.Environ(), "VARVE_CLUSTER_KEY_FILE="+h.at(name+"/cluster.key"))
		p, err := h.Background(nil, name, cmd)
		h.must(err)
		if h.running[name] = p; h.args[name][0] == "mount" {
			h.until(time.Minute, name+" is mounted", func() bool { return testbed.Mounted(h.at(name + "/mnt")) })
		}
	}
}

func (h *keyHosts) end(signal syscall.Signal, names ...string) {
	for _, name := range names {
		if p := h.running[name]; p != nil {
			_ = p.Stop(signal)
			delete(h.running, name)
		}
	}
}

// awaitServers waits for all voters and n chunkservers.
func (h *keyHosts) awaitServers(n int) {
	h.t.Helper()
	h.awaitWhole()
	h.until(time.Minute, fmt.Sprint(n, " chunkservers are up"), func() bool {
		return testbed.ServersUp(h.status()) == n
	})
}

// change starts 'varve key change' with the key files of a host. await waits until it has printed a pattern.
func (h *keyHosts) change(host string, flags ...string) (await func(pattern string)) {
	h.end(syscall.SIGKILL, "change")
	p := h.background("change", append([]string{program, "key", "change", "--config", h.Config(),
		"--key-file", h.at(host + "/cluster.key")}, flags...)...)
	h.running["change"] = p
	return func(pattern string) {
		h.t.Helper()
		want := regexp.MustCompile(pattern)
		h.until(time.Minute, "it says "+pattern, func() bool { return want.MatchString(p.Log()) })
	}
}

// failOver kills the leading master, which its supervisor starts again.
func (h *keyHosts) failOver() {
	h.t.Helper()
	lead := h.awaitWhole()
	if err := syscall.Kill(lead.Pid, syscall.SIGKILL); err != nil {
		h.t.Fatal(err)
	}
	h.until(time.Minute, "another master leads", func() bool { now, _ := h.leading(); return now.Epoch > lead.Epoch })
}

func (h *keyHosts) logged(name, text string) {
	h.t.Helper()
	h.until(time.Minute, name+" logs "+text, func() bool {
		b, _ := os.ReadFile(h.at(name + ".log"))
		return strings.Contains(string(b), text)
	})
}

// restart starts everything again, after a crash of all servers.
func (h *keyHosts) restart() {
	h.t.Helper()
	h.end(syscall.SIGTERM, "key", "pin")
	h.end(syscall.SIGKILL, keyServers...)
	h.until(time.Minute, "the masters have ended", func() bool { return len(h.Processes("master")) == 0 })
	h.run(keyServers...)
	h.awaitServers(4)
	h.run("key", "pin")
}

const (
	copyKeys = "for h in %s; do cp cluster.key.new $h; done"
	moveKeys = "for h in %s; do mv $h/cluster.key{.new,}; done"
)

// TestKeyChangeOnManyHosts changes the cluster key where each process has its own key files. 'make rekey' runs it.
func TestKeyChangeOnManyHosts(t *testing.T) {
	if os.Getenv("VARVE_REKEY") == "" {
		t.Skip("takes minutes: make rekey")
	}
	process.NeedFuse(t)
	h := newKeyHosts(t)
	h.run(keyServers...)
	h.awaitServers(4)
	h.varve("client", "add", "pin", "--path", "/", "--out", h.at("pin/file"))
	h.run("key", "pin")
	mounts := [2]string{h.at("key/mnt"), h.at("pin/mnt")}
	under := func(dir string, change func(goesOn func())) {
		rounds, stop := crossLoad(t, dir, mounts)
		change(func() { t.Helper(); h.goesOn(rounds) })
		h.goesOn(rounds)
		stop()
		t.Logf("%s: %d rounds of writing and verifying", dir, rounds.Load())
		h.do("sync; (cd key/mnt; find . -type f -exec sha256sum {} +) >sums")
		h.restart()
		h.do("cd pin/mnt; sha256sum --quiet -c ../../sums")
	}
	under("abandoned", h.abandoned)
	under("planned", h.planned)
	under("interrupted", h.crashed)
	under("leaked", h.leaked)
}

func (h *keyHosts) abandoned(func()) {
	await := h.change("")
	await("chunkserver .*: copy the new key to .*/c1/cluster.key.new")
	h.do(fmt.Sprintf(copyKeys, "m1 m2 c1") + "; head -c 20 cluster.key.new >c2/cluster.key.new")
	await("c2/cluster.key.new is not a cluster key")
	h.says("The key stays", "key", "abandon")
	await("the change was abandoned")
}

// planned makes a regular key change, during failovers and with one chunkserver down. It begins with the key files left
// by an abandoned change.
func (h *keyHosts) planned(goesOn func()) {
	h.end(syscall.SIGKILL, "c4")
	await := h.change("")
	await("away; it gets in with either key")
	h.do(fmt.Sprintf(copyKeys, "m1 m2 m3 c1 c2 c3"))
	await("confirmed by 6 of 8")
	await("mount .*key/mnt: copy the new key")
	h.failOver()
	h.do(fmt.Sprintf(copyKeys, "key"))
	await("(?s)Step 2.*confirmed by 7 of 8")
	await("away; start it")
	h.failOver()
	goesOn()

	h.run("c4") // with the old key alone
	await = h.change("c1")
	await("copy the new key to .*/c4/cluster.key.new")
	h.awaitServers(4)
	goesOn()
	h.do(fmt.Sprintf(copyKeys, "c4"))
	await("(?s)Step 3.*mv .*/c4/cluster.key.new")
	h.failOver()
	goesOn()
	h.do(fmt.Sprintf(moveKeys, ". m1 m2 m3 c2 c3 c4 key"))
	await("The cluster key is")
}

// crashed kills a key change at its last step, with some key files replaced, one emptied, and a master that has missed
// the change.
func (h *keyHosts) crashed(goesOn func()) {
	standby := "m1"
	if h.awaitWhole().Name == standby {
		standby = "m2"
	}
	h.end(syscall.SIGTERM, standby)
	await := h.change("", "--force")
	await("Step 1")
	h.do(fmt.Sprintf(copyKeys, "key c? m?"))
	await("(?s)Step 3.*confirmed by 0 of")
	goesOn()
	h.do(fmt.Sprintf(moveKeys, "m3 c1") + "; : >c2/cluster.key")
	h.end(syscall.SIGKILL, "change")
}

// leaked completes the interrupted key change, and then makes one with --leaked.
func (h *keyHosts) leaked(goesOn func()) {
	await := h.change("")
	h.do(fmt.Sprintf(moveKeys, "m1 m2 c2 c3 c4 key"))
	await("The cluster key is")

	h.do("cp pin/file old.credential")
	await = h.change("", "--leaked")
	await("Step 1")
	h.end(syscall.SIGTERM, "c4")
	h.do(fmt.Sprintf(copyKeys, "key m? c1 c2 c3"))
	await("set the line 'pin' of .*/pin/file")
	var now wire.KeyStatus
	if err := json.Unmarshal([]byte(h.varve("key", "--json")), &now); err != nil {
		h.t.Fatal(err)
	}
	h.do(fmt.Sprintf("sed -i 's/^pin = .*/pin = %s/' pin/file", now.New))
	await("confirmed by 8 of 9")
	h.run("c4")
	h.awaitServers(4)
	await = h.change("", "--force")
	await("Step 3")
	h.logged("c4", "cluster.key.new if it has that, to "+h.at("c4/cluster.key"))
	h.awaitServers(3)
	goesOn()
	h.do(fmt.Sprintf(moveKeys, "m? c1 c2 c3 key") + "; cp cluster.key c4")
	await("The cluster key is")
	h.awaitServers(4)
	h.do("mkdir late")
	if out, err := h.try("mount", "--credential", h.at("old.credential"), "--state", h.Dir, h.at("late")); err == nil ||
		!strings.Contains(out, "set the file's line 'pin'") {
		_ = syscall.Unmount(h.at("late"), syscall.MNT_DETACH)
		h.t.Errorf("with the pin of the leaked key: %s", out)
	}
}
