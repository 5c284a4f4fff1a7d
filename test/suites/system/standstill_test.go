package system

import (
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/varvefs/varve/wire"
	"golang.org/x/sys/unix"
)

// TestStalledLeader stalls the loop of one master, and then that of the other. Their log output is blocked all along.
func TestStalledLeader(t *testing.T) {
	a, b, c := machines(t)
	const voters, vip = "1=10.77.2.1:9419,2=10.77.2.2:9419,3=10.77.2.3:9419", "10.77.2.10"
	const masters = "10.77.2.1:9421,10.77.2.2:9421"
	stalls := t.TempDir()
	a.c.Env = append(a.c.Env, "VARVE_TEST_STALL="+stalls, "VARVE_CLUSTER_MASTERS="+masters)
	t.Setenv("VARVE_CLUSTER_MASTERS", masters)
	hosts := map[uint64]machine{1: a, 2: b}
	for _, m := range hosts {
		cmd := exec.Command("sh", "-c", `exec "$@" 2>&3`, "sh", program, "master", "--voters", voters, "--vip", vip+"/32")
		cmd.ExtraFiles = []*os.File{fullPipe(t)}
		_, err := a.c.Background(m.Host, m.Name+"-master", cmd)
		a.c.must(err)
	}
	c.daemon("metalogger", "--voters", voters)
	var leader, standby wire.MasterStatus
	await := func(what string, ok func(*wire.Status) bool) {
		t.Helper()
		c.status(what, func(s *wire.Status) bool {
			leader, standby = s.Masters[0], wire.MasterStatus{}
			for _, m := range s.Masters {
				if m.Role == "standby" && !m.Down {
					standby = m
				}
			}
			return leader.Role == "leader" && leader.HoldsVIP && standby.ID != 0 && ok(s)
		})
	}
	stalled := func(s *wire.Status) bool {
		return slices.ContainsFunc(s.Advice, func(p wire.Problem) bool { return p.Kind == "check-stall" })
	}
	stall := func(m wire.MasterStatus) (end func()) {
		name := fmt.Sprint(stalls, "/", m.ID)
		a.c.must(os.WriteFile(name, nil, 0o600))
		a.c.until(time.Minute, "/healthz fails", func() bool {
			page := hosts[m.ID].get("9425", "/healthz")
			return strings.Contains(page, " 503 ") && strings.Contains(page, "its loop has not answered")
		})
		return func() { a.c.must(os.Remove(name)) }
	}
	await("a leader and a standby", func(*wire.Status) bool { return true })
	c.mount()
	c.sh("mkdir /mnt/varve/before; sync /mnt/varve")

	first := leader
	endFirst := stall(first)
	c.sh("mkdir /mnt/varve/after; sync /mnt/varve")
	await("that the other master leads", func(s *wire.Status) bool { return leader.ID != first.ID && stalled(s) })
	if strings.Contains(hosts[first.ID].sh("ip address"), vip) {
		t.Error("the stalled master still has the virtual address")
	}

	second := leader
	endSecond := stall(second)
	if out, err := c.try(program + " status"); err == nil || !strings.Contains(out+err.Error(), "stands still") {
		t.Errorf("status with two stalled masters: %s%v", out, err)
	}
	endFirst()
	await("that the first leads again", func(*wire.Status) bool { return leader.ID == first.ID })
	endSecond()
	await("no stall", func(s *wire.Status) bool { return !stalled(s) })
	if c.sh("rmdir /mnt/varve/before /mnt/varve/after; sync /mnt/varve"); leader.Pid != first.Pid || standby.Pid != second.Pid {
		t.Errorf("a master was started again: %+v, %+v", leader, standby)
	}
}

// fullPipe returns a pipe that is full, so that logging to it blocks.
func fullPipe(t *testing.T) *os.File {
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _, _ = r.Close(), w.Close() })
	size, err := unix.FcntlInt(w.Fd(), unix.F_GETPIPE_SZ, 0)
	if err == nil {
		_, err = w.Write(make([]byte, size))
	}
	if err != nil {
		t.Fatal(err)
	}
	return w
}
