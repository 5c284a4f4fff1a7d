package vm

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/admin"
	"github.com/varvefs/varve/test/rig"
)

func TestMain(m *testing.M) { rig.Main(m) }

const server = "10.0.0.1" // an address in the network of the manual's examples

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func write(t *testing.T, path, text string) {
	t.Helper()
	must(t, os.WriteFile(path, []byte(text), 0o666))
	must(t, os.Chmod(path, 0o666)) // the NFS servers map root to nobody
}

func run(t *testing.T, script string) {
	t.Helper()
	if out, err := exec.Command("sh", "-ec", script).CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", script, err, out)
	}
}

// daemon runs a program until the test ends.
func daemon(t *testing.T, name string, args ...string) {
	t.Helper()
	var out bytes.Buffer
	cmd := exec.Command(name, args...)
	cmd.Stdout, cmd.Stderr = &out, &out
	must(t, cmd.Start())
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
		if t.Failed() {
			t.Logf("%s:\n%s", name, &out)
		}
	})
}

// block returns the first code block that contains word, on a page of the manual such as nfs.md.
func block(t *testing.T, page, word string) string {
	t.Helper()
	text, err := os.ReadFile("/docs/operating/" + page)
	must(t, err)
	for i, block := range strings.Split(string(text), "```") {
		if _, code, _ := strings.Cut(block, "\n"); i%2 == 1 && strings.Contains(code, word) {
			return code
		}
	}
	t.Fatalf("%s has no block with %q", page, word)
	return ""
}

// recipe returns a block of the page on NFS, adapted to a mount on dir.
func recipe(t *testing.T, word, dir string) string {
	t.Helper()
	return strings.ReplaceAll(block(t, "nfs.md", word), "/mnt/varve", dir)
}

func needVM(t *testing.T) {
	t.Helper()
	if os.Getenv("VARVE_VM") == "" {
		t.Skip(`it changes the machine; "make test-vm" runs it in a virtual one`)
	}
}

// gateway starts a cluster with a mount to export, and another one.
func gateway(t *testing.T, options string) (exported *rig.Mount, other string) {
	t.Helper()
	needVM(t)
	c := rig.Start(t, rig.Options{Servers: 1, Trash: time.Hour})
	exported, other = c.MountWith(t, rig.MountOptions{Options: "dirsync," + options}), c.Mount(t)
	must(t, os.Chmod(other, 0o777))
	return exported, other
}

// serve exports a directory with the kernel's NFS server.
func serve(t *testing.T, dir string) {
	t.Helper()
	write(t, "/etc/exports", recipe(t, "fsid=", dir))
	daemon(t, "rpcbind", "-f")
	rig.Eventually(t, "rpcbind listens", func() bool {
		tcp, _ := os.ReadFile("/proc/net/tcp")
		return bytes.Contains(tcp, []byte(":006F 00000000:0000 0A"))
	})
	daemon(t, "rpc.statd", "--foreground", "--no-notify")
	run(t, "exportfs -r")
	daemon(t, "rpc.mountd", "--foreground")
	run(t, "echo 10 >/proc/sys/fs/nfs/nlm_grace_period; rpc.nfsd --grace-time 10 4")
	t.Cleanup(func() { run(t, "rpc.nfsd 0; exportfs -ua; exportfs -f") })
}

func leasesOff(t *testing.T) {
	t.Helper()
	write(t, "/etc/sysctl.conf", recipe(t, "leases", ""))
	run(t, "sysctl -p")
	t.Cleanup(func() { run(t, "sysctl -w fs.leases-enable=1") })
}

// mountNFS mounts an NFS export as a client does, except that it caches names for only a second.
func mountNFS(t *testing.T, path, version string) string {
	t.Helper()
	dir := t.TempDir()
	rig.Eventually(t, "the export is mounted", func() bool {
		out, err := exec.Command("mount.nfs", server+":"+path, dir, "-o", "retry=0,acdirmin=1,acdirmax=1,vers="+version).CombinedOutput()
		if err != nil {
			t.Logf("%s", out)
			time.Sleep(time.Second)
		}
		return err == nil
	})
	t.Cleanup(func() { must(t, unix.Unmount(dir, 0)) })
	return dir
}

func wantText(t *testing.T, path, want string) {
	t.Helper()
	got, err := os.ReadFile(path)
	must(t, err)
	if string(got) != want {
		t.Errorf("%s has %.40q, want %.40q", path, got, want)
	}
}

// checkData: an NFS client and another mount see each other's files and names.
func checkData(t *testing.T, nfs, other string) {
	for _, text := range []string{"old", "new", "longer text", "cut"} {
		write(t, other+"/file", text)
		wantText(t, nfs+"/file", text)
		wantText(t, nfs+"/file", text) // by now a server that gives delegations has given one
	}
	large := make([]byte, 3<<20+5)
	_, _ = rand.NewChaCha8([32]byte{}).Read(large)
	write(t, nfs+"/large", string(large))
	wantText(t, other+"/large", string(large))
	_, err := os.ReadDir(nfs)
	must(t, err)
	must(t, os.Rename(other+"/large", other+"/moved"))
	rig.Eventually(t, "the client lists the new name", func() bool {
		names, _ := filepath.Glob(nfs + "/[lm]*")
		return len(names) == 1 && filepath.Base(names[0]) == "moved"
	})
	wantText(t, nfs+"/moved", string(large))
}

// checkSnaps: an NFS client reads snapshots by two ways, also after the server's kernel has forgotten them.
func checkSnaps(t *testing.T, nfs, other string) {
	must(t, os.MkdirAll(other+"/root/a/b", 0o755))
	write(t, other+"/root/a/b/same", "same")
	root, err := admin.OpenPath(t.Context(), other+"/root")
	must(t, err)
	defer root.Close()
	for _, name := range []string{"1", "2"} {
		write(t, other+"/root/a/b/file", name)
		_, err = root.CreateSnap(t.Context(), name)
		must(t, err)
		write(t, other+"/root/a/b/file", "living")
		for _, way := range []string{"/root/.snapshot/" + name + "/a/b", "/root/a/.snapshot/" + name + "/b"} {
			run(t, "cd "+nfs+way+`; for i in 1 2 3; do echo 2 >/proc/sys/vm/drop_caches; done
				[ "$(cat *)" = `+name+`same ]; ! echo >file`)
		}
	}
}

// lock opens a file and asks for a record lock of the whole of it.
func lock(t *testing.T, path string, kind int16) (*os.File, error) {
	t.Helper()
	f, err := os.OpenFile(path, map[int16]int{unix.F_RDLCK: os.O_RDONLY, unix.F_WRLCK: os.O_RDWR}[kind], 0)
	must(t, err)
	t.Cleanup(func() { _ = f.Close() })
	return f, unix.FcntlFlock(f.Fd(), unix.F_OFD_SETLK, &unix.Flock_t{Type: kind})
}

// checkLocks: a lock of an NFS client and one in the directory local exclude each other.
func checkLocks(t *testing.T, nfs, local string) {
	for _, c := range []struct {
		name, holder, rival string
		held, wanted        int16
	}{
		{"/client-writes", nfs, local, unix.F_WRLCK, unix.F_RDLCK},
		{"/client-reads", nfs, local, unix.F_RDLCK, unix.F_WRLCK},
		{"/mount-writes", local, nfs, unix.F_WRLCK, unix.F_RDLCK},
		{"/mount-reads", local, nfs, unix.F_RDLCK, unix.F_WRLCK},
	} {
		write(t, local+c.name, "text")
		holder, err := lock(t, c.holder+c.name, c.held)
		must(t, err)
		rival, err := lock(t, c.rival+c.name, c.wanted)
		if !errors.Is(err, unix.EAGAIN) {
			t.Errorf("%s: the second lock: %v", c.name, err)
		}
		must(t, holder.Close())
		rig.Eventually(t, c.name+" is free", func() bool {
			return unix.FcntlFlock(rival.Fd(), unix.F_OFD_SETLK, &unix.Flock_t{Type: c.wanted}) == nil
		})
	}
}

func TestKernelNFS4(t *testing.T) {
	exported, other := gateway(t, "")
	leasesOff(t)
	serve(t, exported.Dir)
	nfs := mountNFS(t, exported.Dir, "4.2")
	checkData(t, nfs, other)
	checkLocks(t, nfs, other)
	checkSnaps(t, nfs, other)
	if log := exported.Log(); strings.Contains(log, "leases-enable") {
		t.Errorf("the mount complains of a safe export:\n%s", log)
	}
}

func TestKernelNFS4WithLeases(t *testing.T) {
	exported, _ := gateway(t, "")
	serve(t, exported.Dir)
	mountNFS(t, exported.Dir, "4.2")
	rig.Eventually(t, "the mount names the remedy", func() bool { return strings.Contains(exported.Log(), "fs.leases-enable") })
}

func TestKernelNFS3(t *testing.T) {
	exported, other := gateway(t, "local_lock=all")
	serve(t, exported.Dir)
	nfs := mountNFS(t, exported.Dir, "3")
	checkData(t, nfs, other)
	checkLocks(t, nfs, exported.Dir)

	write(t, other+"/removed", "text")
	f, err := os.Open(nfs + "/removed") // NFSv3 has no OPEN: the server only gives the handle
	must(t, err)
	defer f.Close()
	must(t, os.Remove(other+"/removed"))
	if _, err := f.Read(make([]byte, 4)); !errors.Is(err, unix.ESTALE) {
		t.Errorf("read of a removed file: %v", err)
	}
}

func TestGanesha(t *testing.T) {
	exported, other := gateway(t, "")
	write(t, "/etc/ganesha.conf", recipe(t, "EXPORT", exported.Dir))
	must(t, os.MkdirAll("/var/lib/nfs/ganesha", 0o755))
	daemon(t, "ganesha.nfsd", "-F", "-f", "/etc/ganesha.conf", "-L", "STDERR", "-p", "/run/ganesha.pid")
	nfs := mountNFS(t, "/varve", "4") // the latest that the server offers
	checkData(t, nfs, other)
	checkLocks(t, nfs, other)
	checkSnaps(t, nfs, other)
}
