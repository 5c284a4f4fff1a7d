package main

import (
	"bytes"
	"context"
	"errors"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/varvefs/varve/cmd/varve/internal/daemon"
	"github.com/varvefs/varve/cmd/varve/internal/settings"
)

func execute(ctx context.Context, args ...string) error {
	c := root()
	c.SetArgs(args)
	c.SetOut(new(bytes.Buffer))
	return c.ExecuteContext(ctx)
}

// settingsFile returns a file's name, and a function that writes it with a key. DIR stands for a temporary directory.
func settingsFile(t *testing.T) (string, func(text string)) {
	dir := t.TempDir()
	if err := settings.MakeKey(dir + "/key"); err != nil {
		t.Fatal(err)
	}
	name := filepath.Join(dir, "varve.toml")
	return name, func(text string) {
		if !strings.Contains(text, "key-file") {
			text = "[cluster]\nkey-file = 'DIR/key'\n" + text
		}
		if err := os.WriteFile(name, []byte(strings.ReplaceAll(text, "DIR", dir)), 0o600); err != nil {
			t.Fatal(err)
		}
	}
}

// TestCheckConfig: the command and the daemon say the same, and the daemon gives up only if waiting cannot help.
func TestCheckConfig(t *testing.T) {
	const master, metalogger = "[master]\ndir = 'DIR/m'\nstate = ''\n", "[metalogger]\ndir = 'DIR/m'\nstate = ''\n"
	for _, c := range []struct {
		role, text, want string
		final            bool
	}{
		{"master", "[chunkd]\nlimt = 1", "limt", true},
		{"mirror run", "[chunkd]\nlimt = 1", "limt", true},
		{"master", "voters = ['1=127.0.0.1:1']\n" + master + "id = 2", "master.id is 2", true},
		{"master", "voters = ['1=192.0.2.1:1']\n" + master, "0 of the hosts", false},
		{"master", master + "http-token-file = 'DIR/none'", "there is no", false},
		{"master", "[cluster]\nkey-file = 'DIR/none'\n" + master, "there is no cluster key", false},
		{"mirror run", "[cluster]\nkey-file = 'DIR/none'", "there is no cluster key", false},
		{"chunkd", "[cluster]\nkey-file = 'DIR/varve.toml'", "is not a cluster key", true},
		{"metalogger", metalogger, "one of several voters", true},
		{"chunkd", "[chunkd]\ndirs = ['DIR/a', '*DIR/a']", "named twice", true},
		{"chunkd", "[chunkd]\nssd-size = '1GiB'", "chunkd.ssd is not", true},
		{"chunkd", "[chunkd]\ndirs-file = 'DIR/none'", "no such file", false},
	} {
		file, write := settingsFile(t)
		write(c.text)
		words := strings.Fields(c.role)
		err := execute(t.Context(), "check-config", words[0], "--config", file)
		if err == nil || !strings.Contains(err.Error(), c.want) || errors.As(err, &daemon.Refusal{}) {
			t.Errorf("check-config %s of %q: %#v", c.role, c.text, err)
		}
		err = execute(t.Context(), append(words, "--config", file)...)
		if err == nil || !strings.Contains(err.Error(), c.want) || errors.As(err, &daemon.Refusal{}) != c.final {
			t.Errorf("%s with %q: %#v", c.role, c.text, err)
		}
	}
	file, write := settingsFile(t)
	write(master)
	if err := execute(t.Context(), "check-config", "master", "chunkd", "mirror", "mount", "--config", file); err != nil {
		t.Error(err)
	}
	if made, _ := os.ReadDir(filepath.Dir(file)); len(made) != 2 {
		t.Errorf("the check has made files: %v", made)
	}
}

func TestCheckConfigOfAProcess(t *testing.T) {
	file, write := settingsFile(t)
	write("")
	for want, args := range map[string][]string{"named twice": {"--dirs", "/a,*/a"}, "chunkd.ssd is not": nil} {
		// A shell stands in for the daemon. It runs the script "chunkd", which waits.
		c := exec.Command("sh", append([]string{"chunkd", "--config", file}, args...)...)
		c.Dir, c.Env = t.TempDir(), []string{"VARVE_CHUNKD_SSD_SIZE=1GiB"}
		in, _ := c.StdinPipe()
		out, _ := c.StdoutPipe()
		if err := errors.Join(os.WriteFile(c.Dir+"/chunkd", []byte("echo; read line"), 0o600), c.Start()); err != nil {
			t.Fatal(err)
		}
		_, _ = out.Read(make([]byte, 1))
		err := execute(t.Context(), "check-config", "--pid", strconv.Itoa(c.Process.Pid))
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v: %v", args, err)
		}
		_ = errors.Join(in.Close(), c.Wait())
	}
}

// TestChunkserverAsAService follows a chunkserver as systemd would, from a late disk to its reloads.
func TestChunkserverAsAService(t *testing.T) {
	file, write := settingsFile(t)
	manager, err := net.ListenPacket("unixgram", "@"+file)
	if err != nil {
		t.Fatal(err)
	}
	defer manager.Close()
	t.Setenv("NOTIFY_SOCKET", "@"+file)
	await := func(prefix string) {
		t.Helper()
		_ = manager.SetDeadline(time.Now().Add(time.Minute))
		for b := make([]byte, 4096); ; {
			n, _, err := manager.ReadFrom(b)
			if err != nil {
				t.Fatalf("no %q: %v", prefix, err)
			}
			if strings.HasPrefix(string(b[:n]), prefix) {
				return
			}
		}
	}
	const chunkd = "[chunkd]\nawait-disks = true\nstate = ''\nlimit = '256MiB'\nhttp = ''\nlisten = '127.0.0.1:0'\n" +
		"masters = ['127.0.0.1:1']\n"
	write(chunkd + "dirs = ['DIR/key/disk']")
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- execute(ctx, "chunkd", "--config", file) }()
	defer func() { cancel(); <-ended }()
	reload := func(text, want string) {
		t.Helper()
		write(chunkd + text)
		err := execute(ctx, "reload", strconv.Itoa(os.Getpid()))
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("reload of %q: %v", text, err)
		}
	}
	await("READY=1\nSTATUS=waits for a disk")
	reload("dirs = ['DIR/a', '*DIR/a']", "named twice")
	reload("dirs = ['DIR/a']", "")
	await("READY=1\nSTATUS=no master")
	reload("dirs = ['DIR/a' 'DIR/b']", "varve.toml")
	reload("", "set chunkd.dirs")
	reload("dirs = ['DIR/a']\nlabels = 'a b!'", "chunkd.labels")
	reload("dirs = ['DIR/a']\nrack = 'r7'", "")
}
