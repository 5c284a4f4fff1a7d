package test

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"
)

func record(n int) string { return fmt.Sprintf("record %08d\n", n) }

// runPod writes and syncs records in its working directory until SIGTERM, and prints a line for each. After EIO, by which
// a crashed mount reports data that was not synced, it opens the file again. Another descriptor stays open throughout.
func runPod() {
	stop := make(chan os.Signal, 1)
	signal.Notify(stop, syscall.SIGTERM)
	kept, f := must(os.Create("kept")), must(os.Create("records"))
	for n := 0; len(stop) == 0; time.Sleep(10 * time.Millisecond) {
		_, err := f.WriteAt([]byte(record(n)), int64(n*len(record(0))))
		if err = errors.Join(err, f.Sync()); errors.Is(err, syscall.EIO) {
			fmt.Println("lost")
			_ = f.Close()
			f = must(os.OpenFile("records", os.O_WRONLY, 0))
			continue
		}
		check(err)
		fmt.Println("synced")
		n++
	}
	check(errors.Join(errOf(kept.WriteString("still open")), kept.Close(), f.Close()))
}

// worker is the process that serves the host's only mount.
func (h *host) worker() int {
	var pids []string
	h.await("the mount has one worker", func() bool {
		pids = nil
		for _, name := range must(filepath.Glob(fmt.Sprintf("/proc/%d/task/*/children", h.mounter.Child()))) {
			text, _ := os.ReadFile(name)
			pids = append(pids, strings.Fields(string(text))...)
		}
		return len(pids) == 1
	})
	return must(strconv.Atoi(pids[0]))
}

// TestPodWritesOn has a program with a private bind mount write while all that serves it is killed and replaced.
func TestPodWritesOn(t *testing.T) {
	h := newSite(t).newHost("node")
	v := h.create(request("v", 0))
	const script = `mkdir "$1"; mount --bind "$0" "$1"; cd "$1"; exec "$2" pod`
	pod := must(h.Background(nil, "pod", exec.Command("unshare", "--mount", "sh", "-ec", script, h.use(v), h.dir+"/data", must(os.Executable()))))
	synced := func() int { return strings.Count(pod.Log(), "synced") }
	writesOn := func(after string, losses int) {
		t.Helper()
		before := synced()
		check(pod.Await("the pod writes after "+after, func() bool { return synced() > before+3 }))
		if n := strings.Count(pod.Log(), "lost"); n > losses {
			t.Fatalf("%d errors after %s", n, after)
		}
	}
	writesOn("its start", 0)
	first := h.worker()
	h.controller.Kill()
	h.driver.Kill()
	writesOn("the death of the driver", 0)
	h.startDriver("first")
	if h.use(v); h.worker() != first {
		t.Error("the same image has replaced the mount's process")
	}
	for _, image := range []string{"second", "third"} {
		losses := strings.Count(pod.Log(), "lost")
		h.driver.Kill()
		h.startDriver(image)
		check(h.driver.AwaitLog("a mount "))
		if !strings.Contains(h.driver.Log(), "is upgraded") {
			t.Fatal(h.driver.Log())
		}
		writesOn("an upgrade", losses)
		h.driver.Kill() // its image is gone with it
		check(syscall.Kill(h.worker(), syscall.SIGKILL))
		writesOn("a crash of the mount", losses+1)
		if !strings.HasSuffix(string(must(os.ReadFile(fmt.Sprintf("/proc/%d/exe", h.worker())))), image) {
			t.Errorf("the mount is not of the %s image", image)
		}
		h.startDriver(image)
	}
	check(pod.Stop(syscall.SIGTERM))
	h.release(v)
	h.wantClean()
	var want strings.Builder
	for n := range synced() {
		want.WriteString(record(n))
	}
	h.wantFile(h.data("v")+"/records", want.String())
	h.wantFile(h.data("v")+"/kept", "still open")
	t.Logf("%d records, %d repeated", synced(), strings.Count(pod.Log(), "lost"))
}
