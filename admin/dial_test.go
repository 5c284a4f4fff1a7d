package admin_test

import (
	"context"
	"net"
	"slices"
	"testing"
	"time"

	"github.com/varvefs/varve/admin"
	"github.com/varvefs/varve/test/rig/servers"
)

// One after the other, the silent masters would take longer than the context lasts.
func TestSilentMastersAreNotWaitedFor(t *testing.T) {
	cluster := servers.Start(t, servers.Options{Servers: 1, Light: true, LocalMaster: true, LocalServers: true})
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	c, err := admin.Dial(ctx, append(slices.Repeat([]string{silent.Addr().String()}, 8), cluster.Masters()...), cluster.Key())
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if _, err := c.Status(t.Context()); err != nil {
		t.Error(err)
	}
}
