package system

import (
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/varvefs/varve/test/rig/process"
	"github.com/varvefs/varve/wire"
)

// TestHealthChecks causes failures on three hosts. Each must show as a problem with its cause, a metric and an event,
// and must clear when the failure ends.
func TestHealthChecks(t *testing.T) {
	a, b, c := machines(t)
	process.Need(t, "chattr")
	const voters = "1=10.77.2.1:9419,2=10.77.2.2:9419"
	for _, m := range []machine{a, b} {
		m.sh("mkdir -p /mnt/meta; mount -t tmpfs -o size=400M tmpfs /mnt/meta")
		if _, err := m.Run("sh", "-ec", "chattr +i /mnt/meta; chattr -i /mnt/meta"); err != nil {
			t.Skip("no immutable files on tmpfs: ", err)
		}
	}
	a.daemon("master", "--voters", voters, "--dir", "/mnt/meta", "--image-every", "1s")
	b.daemon("metalogger", "--voters", voters, "--dir", "/mnt/meta", "--keep", "1s")
	c.daemon("chunkd")
	a.await(1)
	a.mount()
	await := func(what string, ok func(*wire.Status) bool) {
		t.Helper()
		for met, end := false, time.Now().Add(4*time.Minute); !met; time.Sleep(time.Second) {
			a.sh("mktemp -d -p /mnt/varve") // so that images are due
			a.status("anything", func(s *wire.Status) bool {
				if met = ok(s); !met && time.Now().After(end) {
					t.Fatalf("not seen: %s; the problems are %q", what, s.Problems)
				}
				return true
			})
		}
	}
	ports := map[string]string{"a": "9425", "b": "9427", "c": "9428"}
	fails := func(on machine, check, cause string) {
		t.Helper()
		await(check+" fails", func(s *wire.Status) bool {
			named := func(p wire.Problem) bool { return p.Kind == "check-"+check && strings.Contains(p.Text, cause) }
			return slices.ContainsFunc(s.Advice, named) && strings.Contains(a.sh(program+" events --kind check"), check) &&
				strings.Contains(on.scrape(ports[on.Name]), `varve_check_failing{check="`+check+`"} 1`)
		})
	}

	c.sh("echo torn >/etc/varve/cluster.key")
	c.sh(`printf 'MemTotal: 1 kB\nMemAvailable: 1024 kB\n' >/mnt/meminfo; mount --bind /mnt/meminfo /proc/meminfo`)
	fails(c, "memory", "that it can get")
	await("an image at the metalogger", func(*wire.Status) bool {
		_, err := b.Run("sh", "-c", "chattr +i /mnt/meta/image.*")
		return err == nil
	})
	fails(b, "prune", "not permitted")

	a.sh("fallocate -l $(($(df -k --output=avail /mnt/meta | tail -1) - 9000))K /mnt/meta/log.txt")
	fails(a, "space", "/mnt/meta has")
	a.sh("rm /mnt/meta/log.txt")
	await("the end of it", func(s *wire.Status) bool {
		return !strings.Contains(strings.Join(s.Problems, ""), "disk space") &&
			strings.Contains(a.sh(program+" events --kind check-passed"), "voter 1")
	})

	// The master appends to its history at each full minute, which an immutable directory does not prevent.
	a.sh("touch /mnt/meta/history; chattr +i /mnt/meta/history")
	b.sh("chattr +i /mnt/meta")
	await("an image that the metalogger lacks", func(s *wire.Status) bool {
		return s.Masters[0].ImageAt > s.Masters[1].ImageAt+20
	})
	a.sh("chattr +i /mnt/meta")
	fails(a, "image", "not permitted")
	fails(a, "history", "not permitted")
	fails(b, "image-fetch", "not permitted")
	fails(c, "key-file", "cluster.key")
}

// TestHangup: every daemon outlives SIGHUP, and the file that was just closed is whole.
func TestHangup(t *testing.T) {
	c := start(t, "--ha")
	c.awaitWhole()
	log := t.TempDir() + "/log"
	other := c.second("--log-file", log)
	c.sh("mv " + log + " " + log + ".1")
	before := c.Processes("")
	c.sh("echo closed >" + other + "/f")
	for _, pid := range append(slices.Clone(before), c.mountOf(other)) {
		if !slices.Contains(c.Processes("up"), pid) {
			if err := syscall.Kill(pid, syscall.SIGHUP); err != nil {
				t.Fatal(err)
			}
		}
	}
	c.until(time.Minute, "two masters, their supervisors and the metalogger answer", func() bool {
		return strings.Count(c.Logs(), "the settings are valid") == 5
	})
	c.until(time.Minute, "the mount has a new log", func() bool {
		text, _ := os.ReadFile(log)
		return strings.Contains(string(text), "reload")
	})
	if got := c.sh("cat $M/f " + other + "/f"); got != "closed\nclosed\n" {
		t.Errorf("the file has %q", got)
	}
	if after := c.Processes(""); !slices.Equal(before, after) {
		t.Errorf("the processes were %v, and are %v", before, after)
	}
}
