package master

import (
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/image"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// agreed waits until the chain has begun, and the leader has the same digest as each other voter.
func (c *trio) agreed() {
	c.t.Helper()
	eventually(c.t, "the voters have one digest", func() bool {
		lead := c.leader()
		own, members := lead.loop.published.digests.Last(), lead.log.Members()
		for _, b := range lead.net.Beats() {
			if members.Has(b.ID, b.Founder) && b.Digest.Entries != own.Entries {
				return false
			}
		}
		return own.Entries != 0 && divergence(lead) == ""
	})
}

// divergence is the remedy that status gives for one.
func divergence(m *Master) string {
	list := m.Status().Advice
	if i := slices.IndexFunc(list, func(p wire.Problem) bool { return p.Kind == "voter-diverged" }); i >= 0 {
		return list[i].Remedy
	}
	return ""
}

// A master that has applied another entry is named, also after a restart and as the leader. It gives no image, and the
// remedy ends the problem.
func TestDivergence(t *testing.T) {
	t.Parallel()
	c := newTrio(t, func(cfg *Config) { cfg.ImagesKept = 1 })
	c.agreed()
	good := c.leader()
	bad := c.other(good)
	bad.in.post(func(l *loop) {
		d := l.published.digests.Last()
		d.Entries++
		l.published.digests.Reset(d)
	})
	saveImage(t, bad)
	c.kill(bad)
	c.start(bad.cfg.ID)
	bad = c.other(good)
	blames := func(lead *Master, text string) {
		eventually(t, text, func() bool {
			c.leader().log.Transfer(lead.cfg.ID)
			return strings.Contains(divergence(lead), text)
		})
	}
	blames(good, "Replace "+voterName(bad.cfg.ID))
	blames(bad, "is outvoted")
	if _, _, err := good.net.Fetch(t.Context(), bad.cfg.RaftAddr, 1, t.TempDir()); status.CodeOf(err) != status.Again {
		t.Errorf("asked for its image: %v", err)
	}
	c.kill(bad)
	eventually(t, "it is removed", func() bool {
		return status.CodeOf(c.ask(c.leader(), wire.AskDropVoter, wire.VoterArgs{ID: bad.cfg.ID})) == status.NotKnown
	})
	if list, err := image.List(c.dirs[3]); err != nil || len(list) > 0 {
		t.Errorf("the metalogger has the images %v: %v", list, err)
	}
	saveImage(t, good)
	c.add(4)
	eventually(t, "the metalogger has a good image", func() bool { _, err := c.logger.Newest(); return err == nil })
	if err := c.logger.Close(); err != nil {
		t.Fatal(err)
	}
	c.startLogger()
	newMount(t, c.leader()).mkfile(inode.Root, "later")
	c.agreed()

	c.masters[4].in.post(func(l *loop) {
		l.st.Apply(&state.Entry{Time: l.st.Time(), Op: &state.Make{Parent: inode.Root, Name: "stale", What: inode.Dir}})
	})
	newMount(t, c.leader())
	blames(good, "No third voter")
}

// A master of an older release sends no digest, so the metalogger also compares the term of an image with its log.
func TestMetaloggerRefusesOtherTerm(t *testing.T) {
	t.Parallel()
	log, err := os.Create(filepath.Join(t.TempDir(), "log"))
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	c := newTrio(t, func(cfg *Config) { cfg.Log = slog.New(slog.NewTextHandler(log, nil)) })
	c.leader().in.post(func(l *loop) {
		l.term++
		l.saveImage(nil)
	})
	eventually(t, "the image is refused", func() bool {
		if im, err := c.logger.Newest(); err == nil {
			t.Fatalf("the metalogger has taken %s", im.Path)
		}
		said, _ := os.ReadFile(log.Name())
		return strings.Contains(string(said), "is not of this changelog")
	})
}
