package lan

import (
	"errors"
	"io"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/varvefs/varve/test/rig/latency"
)

func TestHostsAndFaults(t *testing.T) {
	Require(t, "nft")
	l, err := New("10.77.1.0/24")
	if err != nil {
		t.Skip(err)
	}
	defer l.Close()
	a, err := l.Host("a", "10.77.1.1", t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	b, err := l.Host("b", "10.77.1.2", dir)
	if err != nil {
		t.Fatal(err)
	}
	reach := func(want bool) {
		t.Helper()
		for deadline := time.Now().Add(latency.Hang); ; {
			// Nothing listens on the port: a reachable host refuses the connection, and an unreachable one times out.
			out, err := a.Run("timeout", "0.5", "bash", "-c", "</dev/tcp/10.77.1.2/9")
			if strings.Contains(out, "refused") == want {
				return
			}
			if time.Now().After(deadline) {
				t.Fatalf("reachable should be %v: %v\n%s", want, err, out)
			}
		}
	}
	reach(true)
	if err := l.SetFaults(Fault{From: a, To: b}); err != nil {
		t.Skip("no bridge rules here: ", err)
	}
	reach(false)
	if err := l.SetFaults(); err != nil {
		t.Fatal(err)
	}
	reach(true)

	if out, err := b.Run("sh", "-c", "hostname; echo 10.77.1.1 friend >> /etc/hosts; echo $$"); err != nil || !strings.HasPrefix(out, "b\n") {
		t.Fatal(out, err)
	}
	sleeper := exec.Command("sleep", "1000")
	if err := b.Start(sleeper); err != nil {
		t.Fatal(err)
	}
	b.PowerOff()
	if err := sleeper.Wait(); err == nil {
		t.Error("a process survived the power off")
	}
	reach(false)
	if err := b.PowerOn(); err != nil {
		t.Fatal(err)
	}
	if out, err := b.Run("getent", "hosts", "friend"); err != nil || !strings.HasPrefix(out, "10.77.1.1") {
		t.Errorf("a file did not survive: %s %v", out, err)
	}
	reach(true)
}

func TestDelay(t *testing.T) {
	l, err := New("10.77.1.0/24")
	if err != nil {
		t.Skip(err)
	}
	defer l.Close()
	a, errA := l.Host("a", "10.77.1.1", t.TempDir())
	b, errB := l.Host("b", "10.77.1.2", t.TempDir())
	if errA != nil || errB != nil {
		t.Fatal(errA, errB)
	}
	for _, want := range []time.Duration{time.Millisecond, 10 * time.Millisecond} {
		if err := l.Delay(b, want); err != nil {
			t.Skip("no tap devices here: ", err)
		}
		if got, err := a.RoundTrip(b, 15); err != nil || got < want || got > latency.Bound(want*7/4) {
			t.Errorf("a delay of %v gives a round trip of %v: %v", want, got, err)
		}
	}
}

// After SharePIDs a host sees the test's process, and PowerOff still kills the host's processes, orphans included.
func TestSharedPIDs(t *testing.T) {
	Require(t)
	l, err := New("10.77.1.0/24")
	if err != nil {
		t.Skip(err)
	}
	defer l.Close()
	h, err := l.Host("a", "10.77.1.1", t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	if err := h.SharePIDs(); err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command("sh", "-c", "cat /proc/$PPID/cmdline; sleep 1000 &")
	out, err := cmd.StdoutPipe()
	if err = errors.Join(err, h.Start(cmd)); err != nil {
		t.Fatal(err)
	}
	if _, err := cmd.Process.Wait(); err != nil {
		t.Fatal(err)
	}
	h.PowerOff()
	// ReadAll returns only once the orphaned sleep has been killed, since that holds the pipe open.
	if said, err := io.ReadAll(out); err != nil || !strings.HasPrefix(string(said), os.Args[0]) {
		t.Errorf("the host takes this process for %q: %v", said, err)
	}
}
