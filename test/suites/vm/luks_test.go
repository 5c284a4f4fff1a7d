package vm

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/varvefs/varve/test/rig"
)

// The disks of TestLUKS. The last one has no file system.
var luksDisks = []string{"meta", "disk", "device"}

// luksHost is a server on encrypted loop devices, with a mount on /mnt/varve.
type luksHost struct {
	*testing.T
	running []*exec.Cmd
}

// image is the file behind a disk.
func image(name string) string { return "/tmp/" + name + ".img" }

// loopOf is a shell's word for the loop device of a disk.
func loopOf(name string) string { return "$(losetup -a | grep " + image(name) + " | cut -d: -f1)" }

// follow runs the manual's block with a word for each of some disks.
func (h *luksHost) follow(word string, names ...string) {
	h.Helper()
	h.Log("following the block with", word)
	script := strings.Replace(block(h.T, "encryption.md", word), "dev=/dev/disk/by-id/ata-EXAMPLE name=disk3\n", "", 1)
	for _, name := range names {
		run(h.T, fmt.Sprintf("dev=%s name=%s\n%s", loopOf(name), name, script))
	}
}

// start runs a daemon in a process group of its own, until the power is cut.
func (h *luksHost) start(args ...string) {
	h.Helper()
	log, err := os.OpenFile("/tmp/"+args[0]+".log", os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o644)
	must(h.T, err)
	defer log.Close()
	cmd := exec.Command("varve", args...)
	cmd.Stdout, cmd.Stderr, cmd.SysProcAttr = log, log, &syscall.SysProcAttr{Setpgid: true}
	must(h.T, cmd.Start())
	h.running = append(h.running, cmd)
}

// await waits until a script succeeds.
func (h *luksHost) await(script string) {
	h.Helper()
	h.Log("awaiting", script)
	rig.Eventually(h.T, script, func() bool {
		time.Sleep(time.Second) // the daemons need the machine's one processor
		return exec.Command("sh", "-ec", script).Run() == nil
	})
}

// startChunkservers starts one for each kind of disk, so that both get a copy of each file.
func (h *luksHost) startChunkservers() {
	h.Helper()
	h.start("chunkd", "--dirs", "/srv/disk")
	h.start("chunkd", "--dirs", "/dev/mapper/device", "--listen", "127.0.0.1:9423", "--state", "/var/lib/varve/second")
}

// serve starts the master and the mount, and waits for the disks of the chunkservers.
func (h *luksHost) serve() {
	h.Helper()
	h.start("master")
	h.await(`[ $(varve disk list | grep -cw ok) = 2 ]`)
	h.start("mount", "--foreground", "/mnt/varve")
	h.await("grep /mnt/varve /proc/mounts")
}

// cutPower ends all daemons and locks the disks. These keep only what had reached them before.
func (h *luksHost) cutPower() {
	h.Helper()
	for _, cmd := range h.running {
		_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL)
		_ = cmd.Wait()
	}
	h.running = nil
	run(h.T, "umount -l /mnt/varve")
	for _, name := range luksDisks {
		run(h.T, fmt.Sprintf("cp %[1]s %[1]s.cut", image(name)))
	}
	for _, name := range luksDisks {
		h.await(fmt.Sprintf("! grep /srv/%[1]s /proc/mounts || umount /srv/%[1]s; cryptsetup close %[1]s", name))
		run(h.T, fmt.Sprintf("losetup -d %s; mv %[2]s.cut %[2]s; losetup -f %[2]s", loopOf(name), image(name)))
	}
}

// has reports whether a file or device contains a text.
func (h *luksHost) has(path, text string) bool {
	h.Helper()
	f, err := os.Open(path)
	must(h.T, err)
	defer f.Close()
	for part, at := make([]byte, 1<<20), int64(0); ; at += int64(len(part) - len(text)) {
		n, err := f.ReadAt(part, at)
		if found := bytes.Contains(part[:n], []byte(text)); found || err == io.EOF {
			return found
		}
		must(h.T, err)
	}
}

// TestLUKS follows the manual's page on encryption.
func TestLUKS(t *testing.T) {
	needVM(t)
	const name, contents, files = "secret-name", "secret-contents", 4
	h := &luksHost{T: t}
	t.Cleanup(func() {
		if t.Failed() {
			logs, _ := exec.Command("sh", "-c", "varve status; tail -n 30 /tmp/*.log").CombinedOutput()
			t.Logf("%s", logs)
		}
		for _, cmd := range h.running {
			_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL)
		}
	})
	run(t, `for module in loop dm-crypt xts ecb crc32c_generic ext4; do modprobe $module || :; done
		echo varve:x:900:900::/:/bin/sh >> /etc/passwd; echo varve:x:900: >> /etc/group
		mkdir -p /etc/varve /mnt/varve /run/cryptsetup; varve init`)
	write(t, "/etc/varve/varve.toml", `
		[cluster]
		masters = ["127.0.0.1:9421"]
		[master]
		dir = "/srv/meta/master"
		[chunkd]
		masters = ["127.0.0.1:9420"]
		http = ""
		segment-size = "4MiB"
		await-disks = true
		`)
	for _, name := range luksDisks {
		run(t, fmt.Sprintf("truncate -s 192M %[1]s; losetup -f %[1]s", image(name)))
	}
	run(t, block(t, "encryption.md", "urandom"))
	h.follow("luksFormat", luksDisks...)
	h.follow("mkfs", "meta", "disk")
	h.follow("/dev/zero", "device")

	h.startChunkservers()
	h.serve()
	text := strings.Repeat(contents, 1<<14)
	for i := range files {
		write(t, fmt.Sprint("/mnt/varve/", name, i), text)
		must(t, syncPath(fmt.Sprint("/mnt/varve/", name, i)))
	}
	h.cutPower()
	for _, disk := range luksDisks {
		if h.has(image(disk), name) || h.has(image(disk), contents) {
			t.Errorf("%s can be read without its key", disk)
		}
	}

	h.startChunkservers()
	if out, err := exec.Command("varve", "master").CombinedOutput(); !bytes.Contains(out, []byte("not mounted")) {
		t.Fatalf("the master before the unlock: %v: %s", err, out)
	}
	h.await("grep 'a disk belongs on /srv/disk' /tmp/chunkd.log")
	run(t, `[ -z "$(find /srv/meta /srv/disk -mindepth 1)" ] && [ ! -e /dev/mapper/device ]`)
	h.follow("grep", luksDisks...)
	for disk, text := range map[string]string{"meta": name, "disk": contents, "device": contents} {
		if !h.has("/dev/mapper/"+disk, text) {
			t.Errorf("%s lacks %q with its key, too", disk, text)
		}
	}
	h.serve()
	for i := range files {
		wantText(t, fmt.Sprint("/mnt/varve/", name, i), text)
	}
}

func syncPath(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	return f.Sync()
}
