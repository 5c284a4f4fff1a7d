package client

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/client/internal/statefile"
	"github.com/varvefs/varve/wire"
)

func TestIntentsOfLingeringProcess(t *testing.T) {
	cl := startCluster(t, 1, false)
	l := cl.lineage(t, nil)
	dir := alone(t, l.Client, "d")
	noError(t, l.async.drain(bg))
	l.proxy.part(true)
	mkdir(t, l.Client, dir, "unsent")
	l.kill()
	_, err := claimIntents(l.config.Intents, false)
	wantError(t, statefile.ErrBusy, err)

	// The lock passes to a zombie, and lasts because the file stays open here.
	l.async.close(false)
	file, err := os.Open(l.config.Intents)
	noError(t, err)
	defer file.Close()
	zombie := exec.Command("flock", "3")
	zombie.ExtraFiles = []*os.File{file}
	noError(t, zombie.Start())
	defer func() { noError(t, zombie.Wait()) }()
	eventually(t, "flock exits", func() bool {
		return unix.Waitid(unix.P_PID, zombie.Process.Pid, new(unix.Siginfo), unix.WEXITED|unix.WNOWAIT, nil) == nil
	})
	_, err = cl.connect(func(c *Config) { c.Intents = l.config.Intents }).Lookup(bg, dir, "unsent")
	noError(t, err)
}

// The file is a moment behind the memory. Whichever a new mount finds, it loses no change that it could know of, and
// makes none again.
func TestOutdatedIntentFile(t *testing.T) {
	cl := startCluster(t, 1, false)
	for _, memoryStays := range []bool{true, false} {
		l := cl.lineage(t, nil)
		if !l.async.file.memory.Lasting {
			t.Skip("here the file is never behind")
		}
		dir := alone(t, l.Client, fmt.Sprint(memoryStays))
		f := fresh(t, l.Client, dir, "f")
		chmod := func(mode uint32) {
			_, err := l.SetAttr(bg, f.Ino(), wire.SetAttr{Valid: wire.SetMode, Mode: mode})
			noError(t, err)
		}
		noError(t, l.async.drain(bg))
		l.proxy.part(true)
		chmod(0o666)
		mkdir(t, l.Client, dir, "removed")
		l.async.flush()
		outdated, err := os.ReadFile(l.config.Intents)
		l.proxy.heal()
		chmod(0o600)
		noError(t, err, l.Remove(bg, dir, "removed", true), f.Sync(bg, false), l.async.drain(bg))
		l.proxy.part(true)
		mkdir(t, l.Client, dir, "unsent")
		if !memoryStays {
			l.async.file.memory.Remove()
		}
		crash(l.Client)
		noError(t, os.WriteFile(l.config.Intents, outdated, 0o600))

		next := cl.connect(func(c *Config) { c.Intents = l.config.Intents })
		mode := atMaster(t, next, dir, "f").Attr.Mode & 0o777
		removed, unsent := atMaster(t, next, dir, "removed").Found, atMaster(t, next, dir, "unsent").Found
		if mode != 0o600 || removed || unsent != memoryStays {
			t.Errorf("memory stays: %v; mode %o, removed is there: %v, unsent is there: %v", memoryStays, mode, removed, unsent)
		}
	}
}

// A client whose disk fails at its start has an intent log as soon as the disk works.
func TestLateIntentLog(t *testing.T) {
	obstacle := filepath.Join(t.TempDir(), "state")
	noError(t, os.WriteFile(obstacle, nil, 0o600))
	l := startCluster(t, 1, false).lineage(t, func(c *Config) { c.Intents = obstacle + "/intents" })
	if l.restart(); l.async.ready() {
		t.Fatal("changes do not wait")
	}
	noError(t, os.Remove(obstacle))
	eventually(t, "there is an intent log", l.async.wanted)
	dir := alone(t, l.Client, "d")
	l.proxy.part(true)
	mkdir(t, l.Client, dir, "unsent")
	if l.restart(); !atMaster(t, l.Client, dir, "unsent").Found {
		t.Error("a change is lost")
	}
}
