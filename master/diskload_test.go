package master

import (
	"testing"

	"github.com/varvefs/varve/wire"
)

// TestDiskLoad: the status has what a chunkserver tells of its disks.
func TestDiskLoad(t *testing.T) {
	m, servers := cluster(t, testConfig(t, t.TempDir()), 1)
	if d := m.Status().Servers[0].Disks[0]; d.Load != nil || d.LastError != 0 {
		t.Errorf("before anything is told: %+v", d)
	}
	load := &wire.DiskLoad{Nanos: 1e10, Disks: []wire.DiskCalls{{ID: uint64(servers[0].id), Writes: wire.Calls{Count: 3, Bytes: 4096, Nanos: 5e9, Longest: 2e9}, Erred: 77}}}
	for range 2 {
		if err := servers[0].conn.Call(t.Context(), load, nil, nil); err != nil {
			t.Fatal(err)
		}
	}
	d := m.Status().Servers[0].Disks[0]
	want := wire.DiskWork{Seconds: 20, Writes: 6, WriteBytes: 8192, WriteSeconds: 10, WriteLongest: 2}
	if d.Load == nil || d.Load.Hour != want || d.Load.Day != want || d.LastError != 77 {
		t.Errorf("%+v of %+v", d.Load, d)
	}
}
