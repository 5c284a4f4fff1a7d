package moosefs

import (
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"
)

// address is the IP address of the MooseFS servers, which refuse 127.0.0.1.
const address = "10.77.0.1"

// cluster is a MooseFS with two chunkservers, unless a test adds some.
type cluster struct {
	*testing.T
	dir         string
	metadata    string
	users, meta string // mount points
	from        string // the import's own read-only mount point
	plain       string // like users, under an export without admin, and with ignoregid
	is4         bool
	servers     []string
}

func ok(t testing.TB, err error) {
	if t.Helper(); err != nil {
		t.Fatal(err)
	}
}

func must(t testing.TB, args ...string) string {
	t.Helper()
	out, err := exec.Command(args[0], args[1:]...).CombinedOutput()
	if err != nil {
		t.Fatalf("%q: %v\n%s", args, err, out)
	}
	return string(out)
}

func eventually(t testing.TB, what string, holds func() bool) {
	t.Helper()
	for end := time.Now().Add(time.Minute); !holds(); time.Sleep(50 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatal("gave up waiting for ", what)
		}
	}
}

// scratch returns a temporary directory that every user can enter.
func scratch(t *testing.T) string {
	dir := t.TempDir()
	ok(t, os.Chmod(filepath.Dir(dir), 0o755))
	ok(t, os.Chmod(dir, 0o755))
	return dir
}

// startMooseFS starts a MooseFS cluster. settings are added to its master's configuration.
func startMooseFS(t *testing.T, settings ...string) *cluster {
	if os.Getenv("VARVE_MOOSEFS") == "" {
		t.Skip("run 'make test-import'")
	}
	dir := scratch(t)
	c := &cluster{T: t, dir: dir, metadata: dir + "/master", users: dir + "/users", meta: dir + "/meta", from: dir + "/from"}
	c.plain, c.is4 = dir+"/plain", strings.Contains(must(t, "mfsmaster", "-v"), "version: 4.")
	ok(t, os.Mkdir(c.metadata, 0o755))
	c.write("master/metadata.mfs", "MFSM NEW")
	c.write("exports", "* / rw,alldirs,admin,maproot=0:0\n* . rw\n* / rw,alldirs,ignoregid,maproot=0:0,password=plain\n"+
		"* / rw,alldirs,maproot=0:0,mapall=7:7,password=mapall\n")
	c.configure("master", append(settings, "EXPORTS_FILENAME = "+dir+"/exports", "MATOML_LISTEN_HOST = "+address,
		"MATOCS_LISTEN_HOST = "+address, "MATOCL_LISTEN_HOST = "+address, "INODE_REUSE_DELAY = 300")...)
	c.daemon("master", "start")
	t.Cleanup(func() { c.daemon("master", "stop") })
	c.addServer()
	c.addServer()
	c.mount(c.users, "-o", "mfsioretries=3")
	c.mount(c.plain, "-o", "mfsioretries=3,mfspassword=plain")
	c.mount(c.meta, "-m", "-o", "mfsflattrash")
	c.mount(c.from, "-o", "ro,mfserroronlostchunk")
	c.awaitServers()
	return c
}

func (c *cluster) addServer() {
	name := fmt.Sprint("cs", len(c.servers)+1)
	c.servers = append(c.servers, name)
	ok(c, os.MkdirAll(c.dir+"/"+name+"/hdd", 0o755))
	c.write(name+".disks", c.dir+"/"+name+"/hdd\n")
	c.configure(name, "HDD_CONF_FILENAME = "+c.dir+"/"+name+".disks", "MASTER_HOST = "+address, "CSSERV_LISTEN_HOST = "+address,
		fmt.Sprint("CSSERV_LISTEN_PORT = ", 9500+len(c.servers)), "MASTER_RECONNECTION_DELAY = 1")
	c.daemon(name, "start")
	c.Cleanup(func() { c.daemon(name, "stop") })
}

func (c *cluster) write(name, text string) { ok(c, os.WriteFile(c.dir+"/"+name, []byte(text), 0o644)) }

func (c *cluster) configure(name string, lines ...string) {
	lines = append(lines, "WORKING_USER = root", "WORKING_GROUP = root", "NICE_LEVEL = 0", "DATA_PATH = "+c.dir+"/"+name, "")
	c.write(name+".cfg", strings.Join(lines, "\n"))
}

func (c *cluster) daemon(name, verb string) {
	program := "mfschunkserver"
	if name == "master" {
		program = "mfsmaster"
	}
	must(c, program, "-c", c.dir+"/"+name+".cfg", verb)
}

func (c *cluster) mount(dir string, options ...string) {
	ok(c, os.MkdirAll(dir, 0o755))
	must(c, append([]string{"mfsmount", dir, "-H", address, "-o", "mfsnice=0"}, options...)...)
	c.Cleanup(func() { _ = syscall.Unmount(dir, syscall.MNT_DETACH) })
}

// onDoomedMount kills the mount right after some work, before it has sent the times of its writes.
func (c *cluster) onDoomedMount(work func(dir string)) {
	dir, err := os.MkdirTemp(c.dir, "doomed")
	ok(c, err)
	mount := exec.Command("mfsmount", dir, "-f", "-H", address, "-o", "mfsnice=0,mfsioretries=3")
	ok(c, mount.Start())
	eventually(c, "a mount", func() bool { return exec.Command("test", "-e", dir+"/.params").Run() == nil })
	work(dir)
	// By then the mount has mostly unlocked its chunks, which spares the other mounts a wait of two minutes.
	time.Sleep(100 * time.Millisecond)
	ok(c, mount.Process.Kill())
	_ = mount.Wait()
	ok(c, syscall.Unmount(dir, syscall.MNT_DETACH))
}

// room returns the chunkservers' space, asking the MooseFS master as mfscli does. A mount would show a quota instead.
func room() uint64 {
	conn, err := net.Dial("tcp", address+":9421")
	if err != nil {
		return 0
	}
	defer conn.Close()
	answer := make([]byte, 44)
	_, _ = conn.Write([]byte{0, 0, 1, 254, 0, 0, 0, 0}) // after an error the answer stays zero
	_, _ = io.ReadFull(conn, answer)
	return binary.BigEndian.Uint64(answer[36:])
}

// awaitServers waits until all chunkservers are connected. It counts them by their total space, since all use one disk.
func (c *cluster) awaitServers() {
	eventually(c, "the chunkservers", func() bool {
		var disk, fs syscall.Statfs_t
		return syscall.Statfs(c.dir, &disk) == nil && syscall.Statfs(c.users, &fs) == nil && syscall.Statfs(c.plain, &fs) == nil &&
			syscall.Statfs(c.from, &fs) == nil && 2*room() > uint64(2*len(c.servers)-1)*(disk.Blocks-disk.Bfree+disk.Bavail)*uint64(disk.Frsize)
	})
}

// loseChangelogs restarts the MooseFS master without its changelog files.
func (c *cluster) loseChangelogs() {
	c.restart(func(image string) {
		c.age(image)
		must(c, "sh", "-c", "rm "+c.metadata+"/changelog.*")
	})
}

// restart has the master save an image, and begin a new changelog. between is called while it is stopped.
func (c *cluster) restart(between func(image string)) {
	c.daemon("master", "stop")
	between(c.metadata + "/metadata.mfs")
	c.daemon("master", "start")
	c.awaitServers()
}

// age sets the times of trashed files and of freed inode numbers two days back in an image. So the master soon empties
// its trash, and uses those numbers again.
func (c *cluster) age(image string) {
	b, err := os.ReadFile(image)
	ok(c, err)
	be := binary.BigEndian
	back := func(at []byte) { be.PutUint32(at, max(be.Uint32(at), 3*86400)-2*86400) }
	for rest := b[24:]; rest[0] != '['; rest = rest[16+be.Uint64(rest[8:]):] {
		switch body := rest[16:][:be.Uint64(rest[8:])]; string(rest[:4]) {
		case "FREE":
			for body = body[4:]; len(body) > 0; body = body[8:] {
				back(body[4:])
			}
		case "NODE":
			for body = body[8:]; body[0] != 0; {
				kind, size := body[0], uint32(32)
				switch kind {
				case 1, 8, 9:
					size += 12 + 8*be.Uint32(body[40:])
				case 3:
					size += 4 + be.Uint32(body[32:])
				case 5, 6:
					size += 4
				}
				for at := 18; kind == 8 && at <= 26; at += 4 {
					back(body[at:])
				}
				body = body[size:]
			}
		}
	}
	ok(c, os.WriteFile(image, b, 0o640))
}
