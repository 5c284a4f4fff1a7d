package fuse

import (
	"testing"
	"time"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/client"
	"github.com/varvefs/varve/fuse/internal/abi"
	"github.com/varvefs/varve/test/rig/servers"
	"github.com/varvefs/varve/wire"
)

// The test sends SYNCFS itself, since kernels before 7.4 do not.
func TestSyncFS(t *testing.T) {
	f, out := withoutClient(), make([]byte, 256)
	want := func(when string, answer func(in, out []byte) (int, bool), code gofuse.Status) {
		t.Helper()
		_, done := answer(message(abi.OpSyncFS, gofuse.InHeader{}, "\x00\x00\x00\x00\x00\x00\x00\x00"), out)
		f.calls.Over(77)
		if got := gofuse.Status(-abi.As[gofuse.OutHeader](out).Status); !done || got != code {
			t.Errorf("%s: %v, answered: %v", when, got, done)
		}
	}
	want("without a client", f.Admit, gofuse.EIO)

	cluster := servers.Start(t, servers.Options{Servers: 1, LocalMaster: true, LocalServers: true})
	c, err := client.Connect(t.Context(), client.Config{Masters: cluster.Masters(), Key: cluster.Key(), Log: f.log})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close(t.Context())
	f.client = c
	_, file, err := c.Create(t.Context(), wire.Make{Parent: c.Root(), Name: "f"}, unix.O_WRONLY)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	cluster.Servers[0].Stop()
	if _, err := file.WriteAt(t.Context(), []byte("text"), 0, client.WriteFlags{}); err != nil {
		t.Fatal(err)
	}
	usual := syncfsPatience
	syncfsPatience = 50 * time.Millisecond
	want("without a chunkserver", f.AnswerHot, gofuse.EIO)
	syncfsPatience = usual
	cluster.Servers[0].Start()
	want("with it", f.AnswerHot, gofuse.OK)
}
