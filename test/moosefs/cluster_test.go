package moosefs

import (
	"encoding/binary"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"
)

// address is that of the servers: MooseFS refuses 127.0.0.1.
const address = "10.77.0.1"

// cluster is a MooseFS with two chunkservers.
type cluster struct {
	*testing.T
	dir         string
	metadata    string
	users, meta string // mount points
	from        string // the importer's own, read-only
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

// scratch returns a directory that every user can pass.
func scratch(t *testing.T) string {
	dir := t.TempDir()
	ok(t, os.Chmod(filepath.Dir(dir), 0o755))
	ok(t, os.Chmod(dir, 0o755))
	return dir
}

// startMooseFS takes further settings of the master.
func startMooseFS(t *testing.T, settings ...string) *cluster {
	if os.Getenv("VARVE_MOOSEFS") == "" {
		t.Skip("run 'make test-import'")
	}
	dir := scratch(t)
	c := &cluster{T: t, dir: dir, metadata: dir + "/master", users: dir + "/users", meta: dir + "/meta", from: dir + "/from"}
	for _, d := range []string{c.metadata, c.users, c.meta, c.from} {
		ok(t, os.Mkdir(d, 0o755))
	}
	c.write("master/metadata.mfs", "MFSM NEW")
	c.write("exports", "* / rw,alldirs,admin,maproot=0:0\n* . rw\n")
	c.configure("master", append(settings, "EXPORTS_FILENAME = "+dir+"/exports", "MATOML_LISTEN_HOST = "+address,
		"MATOCS_LISTEN_HOST = "+address, "MATOCL_LISTEN_HOST = "+address, "INODE_REUSE_DELAY = 300")...)
	c.daemon("master", "start")
	t.Cleanup(func() { c.daemon("master", "stop") })
	for i, name := range []string{"cs1", "cs2"} {
		ok(t, os.MkdirAll(dir+"/"+name+"/hdd", 0o755))
		c.write(name+".disks", dir+"/"+name+"/hdd\n")
		c.configure(name, "HDD_CONF_FILENAME = "+dir+"/"+name+".disks", "MASTER_HOST = "+address, "CSSERV_LISTEN_HOST = "+address,
			fmt.Sprint("CSSERV_LISTEN_PORT = ", 9501+i), "MASTER_RECONNECTION_DELAY = 1")
		c.daemon(name, "start")
		t.Cleanup(func() { c.daemon(name, "stop") })
	}
	c.mount(c.users, "-o", "mfsioretries=3")
	c.mount(c.meta, "-m", "-o", "mfsflattrash")
	c.mount(c.from, "-o", "ro,mfserroronlostchunk")
	c.awaitServers()
	return c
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
	must(c, append([]string{"mfsmount", dir, "-H", address, "-o", "mfsnice=0"}, options...)...)
	c.Cleanup(func() { _ = syscall.Unmount(dir, syscall.MNT_DETACH) })
}

func (c *cluster) awaitServers() {
	eventually(c, "the chunkservers", func() bool {
		var fs syscall.Statfs_t
		return syscall.Statfs(c.users, &fs) == nil && fs.Bavail > 0 && syscall.Statfs(c.from, &fs) == nil &&
			strings.Count(must(c, "mfscli", "-H", address, "-SCS", "-p"), "3.0.") == 2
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
