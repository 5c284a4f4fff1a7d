package system

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/varvefs/varve/admin"
	"github.com/varvefs/varve/test/rig/ports"
	"github.com/varvefs/varve/test/rig/process"
	"github.com/varvefs/varve/wire"
)

// addChunkd runs one more chunkserver in the cluster, and waits until the master has its copies.
func (c *cluster) addChunkd(addr string, dirs ...string) (stop func()) {
	c.t.Helper()
	_, stop = c.runChunkd("--config", filepath.Join(c.Dir, "daemons.toml"), "--listen", addr, "--dirs", strings.Join(dirs, ","))
	return stop
}

// runChunkd is like addChunkd, but takes any arguments.
func (c *cluster) runChunkd(args ...string) (p *process.Process, stop func()) {
	c.t.Helper()
	p = c.background("chunkd", append([]string{program, "chunkd", "--http", ports.Free(c.t)}, args...)...)
	stop = func() { _ = p.Stop(syscall.SIGTERM) } // it may have been killed
	c.t.Cleanup(stop)
	c.until(time.Minute, "the chunkserver has reported", func() bool {
		st := c.status()
		return st.Safe != wire.LevelUnknown && slices.ContainsFunc(st.Servers, func(s wire.ServerStatus) bool { return s.Pid == p.Pid() })
	})
	return p, stop
}

// TestDiskTakenOut: files on a disk that was taken out of chunkd.dirs are not repaired to zeros, and are whole when it
// is back. They are repaired when the operator has forgotten the disk.
func TestDiskTakenOut(t *testing.T) {
	c := start(t, "--servers", "1", "--goal", "1", "--limit", "256MiB")
	addr, a, b := ports.Free(t), filepath.Join(t.TempDir(), "a"), filepath.Join(t.TempDir(), "b")
	stop := c.addChunkd(addr, a, b)
	disk := func() admin.Disk {
		var list []admin.Disk
		if err := json.Unmarshal([]byte(c.varve("disk", "list", "--json")), &list); err != nil {
			t.Fatal(err)
		}
		if i := slices.IndexFunc(list, func(d admin.Disk) bool { return d.Path == b }); i >= 0 {
			return list[i]
		}
		return admin.Disk{}
	}
	files := 0
	c.until(time.Minute, "the disk has chunks", func() bool {
		files++
		c.sh(fmt.Sprintf(`seq 50000 > $M/f%d; sync $M/f%[1]d`, files))
		return disk().Chunks > 0
	})
	c.until(time.Minute, "the leases have ended", func() bool { return c.status().Chunks.Leased == 0 })
	stop()
	stop = c.addChunkd(addr, a)
	var lost wire.MissingChunk
	c.until(time.Minute, "a file is missing", func() bool {
		return json.NewDecoder(strings.NewReader(c.varve("missing", "--json"))).Decode(&lost) == nil
	})
	file := c.mnt + lost.Paths[0]
	if out, err := c.try("filerepair", file); err == nil || !strings.Contains(out, b) {
		t.Fatalf("filerepair: %v\n%s", err, out)
	}
	if d := disk(); d.State != wire.DiskMissing || !strings.Contains(c.varve("status"), "PROBLEM: Disk "+b+" ("+d.ID+")") {
		t.Errorf("%+v\n%s", d, c.varve("status"))
	}
	if out, err := c.try("disk", "forget", addr+b); err == nil || !strings.Contains(out, "--force") {
		t.Errorf("forgetting the only copies: %v\n%s", err, out)
	}
	stop()
	stop = c.addChunkd(addr, a, b)
	c.sh(`for f in ` + c.second() + `/f*; do seq 50000 | cmp - $f; done`)

	stop()
	c.addChunkd(addr, a)
	c.varve("disk", "forget", "--force", b+"/")
	c.varve("filerepair", file)
	if data, err := os.ReadFile(file); err != nil || len(data) == 0 || strings.Trim(string(data), "\x00") != "" || disk().Path != "" {
		t.Errorf("%d bytes, %v; the disk: %+v", len(data), err, disk())
	}
}

// TestDiskOfDeadServer: after SIGHUP a chunkserver serves a dead server's disk, which has the only replicas. The dead
// server can then be forgotten.
func TestDiskOfDeadServer(t *testing.T) {
	c := start(t, "--servers", "1", "--goal", "1", "--limit", "256MiB")
	addr, own, moved, config := ports.Free(t), t.TempDir(), t.TempDir(), filepath.Join(t.TempDir(), "varve.toml")
	stop := c.addChunkd(addr, moved)
	c.sh(`for i in $(seq 40); do seq $i 5000 > $M/f$i; done; sync $M/f*`)
	c.until(time.Minute, "the leases have ended", func() bool { return c.status().Chunks.Leased == 0 })
	stop()
	configure := func(dirs string) { // chunkd is the last section
		c.sh(fmt.Sprintf(`{ cat %s/daemons.toml; echo 'dirs = %s'; } > %s`, c.Dir, dirs, config))
	}
	configure(fmt.Sprintf("[%q]", own))
	p, _ := c.runChunkd("--config", config, "--listen", ports.Free(t))
	for _, dirs := range []string{"[unquoted", fmt.Sprintf("[%q, %q]", own, moved)} {
		configure(dirs)
		if err := p.Signal(syscall.SIGHUP); err != nil {
			t.Fatal(err)
		}
	}
	c.until(time.Minute, "no chunk needs the dead chunkserver", func() bool {
		_, err := c.try("server", "forget", addr)
		return err == nil
	})
	c.sh(`for i in $(seq 40); do seq $i 5000 | cmp - ` + c.second() + `/f$i; done`)
	c.until(time.Minute, "all is well", func() bool { return len(c.status().Problems) == 0 })
}
