package system

import (
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/varvefs/varve/wire"
)

// TestMaintenance: the replicas of a chunkserver in maintenance are not copied while it is down, even after a failover,
// and are all there when it is back.
func TestMaintenance(t *testing.T) {
	c := start(t, "--ha")
	c.sh(`head -c 1000000 /dev/urandom > $M/x && sync $M/x`)
	var info wire.FileInfo
	if err := json.Unmarshal([]byte(c.varve("fileinfo", "--json", c.mnt+"/x")), &info); err != nil || len(info.Chunks) != 1 || len(info.Chunks[0].Copies) != 2 {
		t.Fatalf("%v, %+v", err, info)
	}
	id := info.Chunks[0].Copies[0].Server
	server := func(st *wire.Status) *wire.ServerStatus {
		return &st.Servers[slices.IndexFunc(st.Servers, func(s wire.ServerStatus) bool { return s.ID == id })]
	}
	c.until(time.Minute, "both masters know what it has", func() bool {
		one, _ := os.ReadFile(filepath.Join(c.Dir, "master.log"))
		two, _ := os.ReadFile(filepath.Join(c.Dir, "master2.log"))
		return strings.Contains(string(one), id) && strings.Contains(string(two), id)
	})
	if out := c.varve("server", "maintenance", "on", server(c.status()).Addr, "--for", "2h"); !strings.Contains(out, "in maintenance until") {
		t.Error(out)
	}
	pid := server(c.status()).Pid
	signal := func(s syscall.Signal) {
		if err := syscall.Kill(pid, s); err != nil {
			t.Fatal(err)
		}
	}
	signal(syscall.SIGSTOP)
	defer func() { _ = syscall.Kill(pid, syscall.SIGCONT) }()
	c.until(time.Minute, "it is missed", func() bool { return server(c.status()).State == "down" })
	c.varve("master", "handover")
	// Without maintenance a chunk with one copy left is copied after a second.
	c.until(time.Minute, "the new leader has waited for long", func() bool {
		st := c.status()
		s := server(st)
		return s.Maintenance && s.State == "down" && s.Seen > 8 && st.Safe != wire.LevelUnknown
	})
	st := c.status()
	if st.Chunks.UnderGoal == 0 || st.Repair == nil || st.Safe != wire.LevelRisk {
		t.Errorf("chunks %+v, repair %+v, safe %q", st.Chunks, st.Repair, st.Safe)
	}
	if out := c.varve("status"); strings.Contains(out, "PROBLEM: Chunkserver") || !strings.Contains(out, "note: Chunkserver "+id) {
		t.Error(out)
	}
	signal(syscall.SIGCONT)
	c.until(time.Minute, "all copies are there", func() bool { st := c.status(); return server(st).State == "up" && st.Safe == wire.LevelGood })
	c.varve("server", "maintenance", "off", id)
	if server(c.status()).Maintenance {
		t.Error("maintenance does not end")
	}
}

// TestTop: a program that writes is among the busiest, with its file and its user, and its calls are counted.
func TestTop(t *testing.T) {
	c := start(t)
	stop, ended := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(ended)
		for {
			select {
			case <-stop:
				return
			default:
			}
			pace(50 * time.Millisecond)
			if err := os.WriteFile(filepath.Join(c.mnt, "busy file"), make([]byte, 300_000), 0o600); err != nil {
				t.Error(err)
				return
			}
		}
	}()
	defer func() { close(stop); <-ended }()
	var top wire.Top
	c.until(time.Minute, "the file is among the busiest", func() bool {
		top = wire.Top{}
		if err := json.Unmarshal([]byte(c.varve("top", "--json")), &top); err != nil {
			t.Fatal(err)
		}
		return slices.ContainsFunc(top.Files, func(e wire.TopEntry) bool { return e.Name == "/busy file" && e.Written > 0 && e.Ops > 0 })
	})
	if len(top.Mounts) != 1 || top.Mounts[0].Written == 0 || len(top.Servers) != 3 || !slices.ContainsFunc(top.Users, func(e wire.TopEntry) bool { return e.Name == "0" && e.Written > 0 }) {
		t.Errorf("%+v", top)
	}
	for by, want := range map[string]string{"mount": c.mnt, "file": "/busy file"} {
		if out := c.varve("top", "--by", by); !strings.HasPrefix(out, "OPS/s") || !strings.Contains(out, want) {
			t.Errorf("by %s:\n%s", by, out)
		}
	}
	var list wire.OperationList
	if err := json.Unmarshal([]byte(get(t, c.webAddr()+"/api/operations")), &list); err != nil || len(list.Mounts) != 1 {
		t.Fatalf("%v, %+v", err, list)
	}
	if m := list.Mounts[0]; m.This[slices.Index(list.Names, "write")]+m.Last[slices.Index(list.Names, "write")] == 0 {
		t.Errorf("no writes were counted: %+v", m)
	}
	if m := c.status().Mounts[0]; m.Written == 0 || m.OpsRate == 0 {
		t.Errorf("the mount does nothing: %+v", m)
	}
	c.until(time.Minute, "the disks have told what they do", func() bool {
		for _, s := range c.status().Servers {
			if l := s.Disks[0].Load; l != nil && l.Minute.Writes > 0 && l.Minute.WriteBytes > 0 && l.Minute.WriteSeconds > 0 {
				return true
			}
		}
		return false
	})
}
