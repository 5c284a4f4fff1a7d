package main

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

// TestWrongCalls: a call that cannot be right fails, and says what would be.
func TestWrongCalls(t *testing.T) {
	t.Setenv("XDG_RUNTIME_DIR", t.TempDir()) // no running 'varve up' is found
	noKey := filepath.Join(t.TempDir(), "key")
	key := filepath.Join(t.TempDir(), "key")
	if err := run(t.Context(), root(), []string{"init", "--key-file", key}); err != nil {
		t.Fatal(err)
	}
	busy := t.TempDir()
	lock, err := os.Create(filepath.Join(busy, "up.lock")) // as a running 'varve up' holds it
	if err != nil {
		t.Fatal(err)
	}
	defer lock.Close()
	if err := syscall.Flock(int(lock.Fd()), syscall.LOCK_EX); err != nil {
		t.Fatal(err)
	}
	for line, want := range map[string]string{
		"mout /mnt":     "unknown command 'varve mout'; did you mean 'varve mount'?",
		"goal gte /mnt": "unknown command 'varve goal gte'; did you mean 'varve goal get'?",
		"status --masters 127.0.0.1:1 --key-file " + key: "connection refused: the connection is closed; does 'varve master' run there",
		"server xyz":      "unknown command 'varve server xyz'; see 'varve server --help'",
		"master hadnover": "did you mean 'varve master handover'?",
		"mount":           "usage: varve mount [HOST:PORT[:/SUBDIR]] DIR [flags]; see 'varve mount --help'",
		"goal set /mnt":   "usage: varve goal set GOAL PATH... [flags]",
		"status all":      "usage: varve status [flags]",
		"up":              `required flag(s) "dir" not set; usage: varve up --dir DIR`,
		"up --dir " + t.TempDir() + " --mount " + key:   "mount point: mkdir " + key + ": not a directory",
		"up --dir " + busy + " --mount " + key:          "another 'varve up' runs in " + busy,
		"status --jsn":                                  "unknown flag: --jsn; see 'varve status --help'",
		"status --key-file " + noKey:                    "which allows everything), or start 'varve up'",
		"mount --key-file " + noKey + " " + t.TempDir(): "or start 'varve up'",
	} {
		if err := run(t.Context(), root(), strings.Fields(line)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("varve %s: got %v, want ...%s...", line, err, want)
		}
	}
	for _, line := range []string{"goal", "help goal", "help", "__complete goal s", "completion bash"} {
		c := root()
		var out strings.Builder
		c.SetOut(&out)
		if err := run(t.Context(), c, strings.Fields(line)); err != nil || out.Len() == 0 {
			t.Errorf("varve %s: %v, printed %d bytes", line, err, out.Len())
		}
	}
}
