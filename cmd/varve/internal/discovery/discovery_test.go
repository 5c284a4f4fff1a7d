package discovery

import (
	"log/slog"
	"net"
	"slices"
	"testing"
	"time"

	"github.com/varvefs/varve/conf"
	"github.com/varvefs/varve/gossip"
	"github.com/varvefs/varve/internal/security/auth"
)

// A seed that says nothing does not keep the others from being asked.
func TestDiscoverPastSilentSeed(t *testing.T) {
	silent, err := net.Listen("tcp", "127.0.0.1:0") // connects, and never answers
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	key, log := []byte("0123456789abcdef0123456789abcdef"), slog.New(slog.DiscardHandler)
	n, err := gossip.Start(gossip.Config{
		ID: "m", Cluster: "test", Key: key, Bind: "127.0.0.1:0", Seeds: []string{"127.0.0.1:1"}, Voter: true,
		Meta: gossip.Meta{Role: gossip.Master, Clients: 9421}, Log: log,
	})
	if err != nil {
		t.Fatal(err)
	}
	defer n.Close()
	f := &conf.File{}
	f.Cluster.Name, f.Cluster.Seeds = "test", []string{silent.Addr().String(), n.Addr()}
	begin := time.Now()
	keys := auth.LoadedKeyring(auth.KeyFiles{}, auth.NewClusterKey([]byte("a retired key")), auth.NewClusterKey(key))
	port := func(m gossip.Meta) uint16 { return m.Clients }
	got := Masters(t.Context(), f, keys, []string{"192.0.2.1:9421"}, port, log)
	if want := []string{"192.0.2.1:9421", "127.0.0.1:9421"}; !slices.Equal(got, want) {
		t.Errorf("found %q after %v, want %q", got, time.Since(begin), want)
	}
}
