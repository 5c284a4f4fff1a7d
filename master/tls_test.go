package master

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// refusesOld reports whether a port turns a peer of ff58a91 away.
func refusesOld(t *testing.T, addr string, role, want wire.Role) bool {
	cfg := link.Config{Key: testKey, Role: role, Want: want, Omit: wire.Supported &^ wire.Legacy}
	conn, err := link.Dial(t.Context(), "tcp", addr, cfg, nil)
	if err == nil {
		conn.Close()
	} else if !errors.Is(err, status.BadVersion) {
		t.Fatal(err)
	}
	return err != nil
}

// TestRequireTLS: the master names who would be locked out, does so only by force, and keeps it over a restart.
func TestRequireTLS(t *testing.T) {
	t.Parallel()
	cfg := testConfig(t, t.TempDir())
	m := startMaster(t, cfg)
	modern, old := newMount(t, m).keepAlive(), dialMountWithout(t, m, wire.Supported)
	old.must(&wire.SessionOpen{Host: "old", Mount: "/mnt"}, &old.session)
	old.keepAlive()
	server := newFake(t, 1)
	server.old = true
	server.register(m)

	want := []wire.PlainPeer{{Role: "chunkserver", Name: server.addr}, {Role: "mount", Name: "old:/mnt", Version: "test mount"}}
	s, err := askHere[wire.Status](t, m, wire.AskStatus, wire.StatusArgs{})
	if err != nil || s.TLS.Required || !slices.Equal(s.TLS.Without, want) || len(s.TLS.PlainData) != 1 {
		t.Fatalf("the status has %+v, %v", s.TLS, err)
	}
	_, err = askHere[wire.TLSStatus](t, m, wire.AskTLS, wire.TLSArgs{Required: new(true)})
	if !errors.Is(err, status.Busy) || !strings.Contains(err.Error(), server.addr) {
		t.Fatalf("without force: %v", err)
	}
	if refusesOld(t, m.ClientAddr().String(), wire.RoleMount, wire.RoleMaster) {
		t.Fatal("the refused command has taken effect")
	}
	if _, err = askHere[wire.TLSStatus](t, m, wire.AskTLS, wire.TLSArgs{Required: new(true), Force: true}); err != nil {
		t.Fatal(err)
	}
	eventually(t, "the old peers are cut off", func() bool { return old.conn.Err() != nil && server.conn.Err() != nil })
	var pong wire.PingReply
	if modern.must(&wire.Ping{}, &pong); !pong.TLSOnly {
		t.Error("mounts do not hear of it")
	}

	kill(m)
	m = startMaster(t, cfg)
	for _, on := range []bool{true, false} {
		if refusesOld(t, m.ClientAddr().String(), wire.RoleAdmin, wire.RoleMaster) != on ||
			refusesOld(t, m.ServerAddr().String(), wire.RoleChunkd, wire.RoleMaster) != on {
			t.Errorf("required: %v, but the ports do otherwise", on)
		}
		if _, err = askHere[wire.TLSStatus](t, m, wire.AskTLS, wire.TLSArgs{Required: new(false)}); err != nil {
			t.Fatal(err)
		}
	}
}

// TestVotersRequireTLS: the standby and the metalogger follow the leader.
func TestVotersRequireTLS(t *testing.T) {
	t.Parallel()
	c := newTrio(t, nil)
	for _, on := range []bool{true, false} {
		eventually(t, "the leader has heard all voters", func() bool {
			_, err := askHere[wire.TLSStatus](t, c.leader(), wire.AskTLS, wire.TLSArgs{Required: &on})
			return err == nil
		})
		c.leader().net.Tell()
		for _, addr := range c.peers {
			eventually(t, "the voter obeys", func() bool { return refusesOld(t, addr, wire.RoleVoter, wire.RoleVoter) == on })
		}
	}
}

func TestNoForceLocksOutAVoter(t *testing.T) {
	for _, s := range []*wire.TLSStatus{
		{Without: []wire.PlainPeer{{Role: "mount"}, {Role: roleMetalogger}}}, {Absent: []wire.PlainPeer{{Role: roleMaster}}},
	} {
		if err := mayRequireTLS(s, true); !errors.Is(err, status.Unsupported) {
			t.Errorf("%+v: %v", s, err)
		}
	}
}
