package client

import (
	"os"
	"os/exec"
	"testing"

	"golang.org/x/sys/unix"
)

func TestIntentsOfLingeringProcess(t *testing.T) {
	cl := startCluster(t, 1, false)
	l := cl.lineage(t, nil)
	dir := alone(t, l.Client, "d")
	noError(t, l.early.drain(bg))
	l.proxy.part(true)
	mkdir(t, l.Client, dir, "unsent")
	l.kill()
	_, err := claimIntents(l.config.Intents)
	wantError(t, errIntentsBusy, err)

	// The lock passes to a zombie, and lasts because the file stays open here.
	file, zombie := l.early.file.file, exec.Command("flock", "3")
	zombie.ExtraFiles = []*os.File{file}
	noError(t, unix.Flock(int(file.Fd()), unix.LOCK_UN), zombie.Start())
	defer func() { noError(t, zombie.Wait()) }()
	eventually(t, "flock exits", func() bool {
		return unix.Waitid(unix.P_PID, zombie.Process.Pid, new(unix.Siginfo), unix.WEXITED|unix.WNOWAIT, nil) == nil
	})
	_, err = cl.connect(func(c *Config) { c.Intents = l.config.Intents }).Lookup(bg, dir, "unsent")
	noError(t, err)
}
