package master

import (
	"fmt"
	"maps"
	"reflect"
	"testing"

	"github.com/varvefs/varve/master/image"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/test/rig/ports"
	"github.com/varvefs/varve/wire"
)

// add starts another master, and waits until it votes. The settings of the others do not name it.
func (c *trio) add(id uint64) {
	t := c.t
	t.Helper()
	cfg := c.cfg[1]
	cfg.ID, cfg.Name, cfg.Dir, cfg.Peers = id, fmt.Sprint("m", id), t.TempDir(), maps.Clone(c.peers)
	cfg.RaftAddr, cfg.ClientAddr, cfg.ServerAddr = ports.Free(t), ports.Free(t), ports.Free(t)
	cfg.Peers[id] = cfg.RaftAddr
	c.cfg[id] = cfg
	c.start(id)
	eventually(t, "it votes", func() bool {
		lead := c.leader()
		m := lead.log.Members()
		k, ok := m.Find(id)
		if !ok {
			t.Log("add:", c.ask(lead, wire.AskAddVoter, wire.VoterArgs{ID: id, Addr: cfg.RaftAddr}))
		}
		return ok && !k.Learner
	})
}

// A voter that catches up by an image never sees the entries that have changed the membership meanwhile.
func TestImageBringsMembership(t *testing.T) {
	t.Parallel()
	c := newTrio(t, func(cfg *Config) { cfg.ImagesKept = 1 })
	away := c.other(c.leader()).cfg
	c.level()
	c.kill(c.masters[away.ID])
	c.add(4)
	eventually(t, "the metalogger is removed", func() bool {
		return status.CodeOf(c.ask(c.leader(), wire.AskDropVoter, wire.VoterArgs{ID: 3})) == status.NotKnown
	})
	eventually(t, "the voter leads that the other has never heard of", func() bool {
		c.leader().log.Transfer(4)
		return c.masters[4].Ready() == nil
	})
	lead := c.masters[4]
	hasImage := func(dir string) bool {
		all, err := image.List(dir)
		return err == nil && len(all) > 0 && all[0].Index >= lead.log.Members().Index
	}
	for _, m := range c.masters {
		eventually(t, "the changes are only in an image", func() bool {
			saveImage(t, m)
			return hasImage(m.cfg.Dir)
		})
	}
	c.start(away.ID)
	back, commit := c.masters[away.ID].log, lead.log.Status().Commit
	eventually(t, "it has all, by that image", func() bool { return back.Status().Applied >= commit && hasImage(away.Dir) })
	if got, want := back.Members(), lead.log.Members(); !reflect.DeepEqual(got, want) {
		t.Fatalf("it counts %+v, the leader %+v", got, want)
	}
	eventually(t, "it leads, with voter 4 in the place of 3", func() bool {
		c.leader().log.Transfer(away.ID)
		peers := back.Status().Peers
		return len(peers) == 2 && peers[1].ID == 4 && !peers[1].Learner
	})
}

// While one of three is down, the removal of another would stop the cluster, and could not be undone.
func TestRemovalKeepsMajority(t *testing.T) {
	t.Parallel()
	c := newTrio(t, nil)
	down := c.other(c.leader())
	c.level()
	c.kill(down)
	eventually(t, "it is missed", func() bool { return !c.leader().net.Beats()[0].Connected })
	eventually(t, "the removal is refused", func() bool {
		err := c.ask(c.leader(), wire.AskDropVoter, wire.VoterArgs{ID: 3})
		if err == nil {
			t.Fatal("it is removed")
		}
		return status.CodeOf(err) == status.Busy
	})
	eventually(t, "the one that is down is removed", func() bool {
		return status.CodeOf(c.ask(c.leader(), wire.AskDropVoter, wire.VoterArgs{ID: down.cfg.ID})) == status.NotKnown
	})
}

// A master that has run alone has other entries under the same indexes and terms.
func TestAddRefusesUsedDirectory(t *testing.T) {
	t.Parallel()
	c := newTrio(t, nil)
	cfg := testConfig(t, t.TempDir())
	cfg.ID = 4
	c.cfg[4] = cfg
	lead := c.leader()
	c.start(4)
	c.kill(c.masters[4])
	cfg.Peers, cfg.RaftAddr = maps.Clone(c.peers), ports.Free(t)
	cfg.Peers[4] = cfg.RaftAddr
	used, err := Start(cfg)
	if err != nil {
		t.Fatal(err)
	}
	defer kill(used)
	eventually(t, "it is refused", func() bool {
		lead = c.leader()
		err := c.ask(lead, wire.AskAddVoter, wire.VoterArgs{ID: 4, Addr: cfg.RaftAddr})
		if err == nil {
			t.Fatal("it is a member")
		}
		return status.CodeOf(err) == status.Invalid
	})
	problem(t, lead, "a changelog of its own")
}
