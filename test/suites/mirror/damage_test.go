package mirror

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"strings"
	"testing"

	"github.com/varvefs/varve/admin"
	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/mirror/pull"
	"github.com/varvefs/varve/internal/mirror/receive"
	"github.com/varvefs/varve/internal/mirror/send"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/test/rig"
	"github.com/varvefs/varve/wire"
)

func (s site) tool(t *testing.T) *admin.Client {
	tool, err := s.cluster.Admin()
	check(t, err)
	t.Cleanup(func() { tool.Close() })
	return tool
}

// fragile makes the site keep all new chunks on one chunkserver. kill kills that server and starts the other two.
// forget tells the master that the killed one will never return.
func (s site) fragile(t *testing.T) (kill, forget func()) {
	c := s.cluster
	c.SetGoal(s.Ino, 1)
	c.KillServer(1)
	c.KillServer(2)
	c.AwaitServers(1)
	addr := c.Servers[0].Addr
	kill = func() {
		c.KillServer(0)
		c.AwaitServers(0)
		c.StartServer(1)
		c.StartServer(2)
		c.AwaitServers(2)
	}
	return kill, func() {
		_, err := s.tool(t).ForgetServer(t.Context(), addr, true)
		check(t, err)
	}
}

func (s site) awaitWhole(t *testing.T) {
	tool := s.tool(t)
	rig.Eventually(t, "no chunk is missing", func() bool {
		list, err := tool.Missing(t.Context())
		return err == nil && len(list) == 0
	})
}

func TestTheServiceHealsItsSite(t *testing.T) {
	t.Parallel()
	from, to := newSite(t).mkdir(t, "p"), newSite(t).mkdir(t, "p")
	kill, forget := to.fragile(t)
	to.follow(t, from)
	for _, name := range []string{"same", "early", "late"} {
		from.write(t, name, chunk.Size-chunk.Block, 3, name[0])
	}
	_, err := to.sync(t)
	check(t, err)
	first, want := to.newest(t), describe(t, from.path)

	kill()
	from.write(t, "early", chunk.Size, 1, 1)
	from.write(t, "new", 0, 1, 1)
	if _, err := to.sync(t); err == nil {
		t.Error("a sync does not name the files whose chunkserver is away")
	}
	for _, name := range []string{"/early", "/new"} {
		equal(t, to.path+name, describe(t, from.path+name))
	}

	forget()
	from.write(t, "late", chunk.Size, 1, 2)
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	ended := make(chan error, 1)
	go func() { ended <- to.puller().Serve(ctx, slog.New(slog.NewTextHandler(t.Output(), nil))) }()
	to.awaitWhole(t)
	stop()
	check(t, <-ended)
	equal(t, to.pathIn(first), want)
	to.catchUp(t, from, chunk.Block)
}

func TestASourceIsHealedInUse(t *testing.T) {
	t.Parallel()
	ctx, a, b := t.Context(), newSite(t).mkdir(t, "p"), newSite(t).mkdir(t, "p")
	kill, forget := a.fragile(t)
	b.code(t)
	b.follow(t, a)
	a.write(t, "f", 0, 3, 1)
	b.catchUp(t, a, 3*chunk.Block)
	a.clone(t, a.ino(t, "f"), "clone")
	want := describe(t, a.path)
	kill()
	forget()
	other, err := a.puller().Connect(ctx, b.credential(t))
	check(t, err)
	defer other.Close()
	healed, err := a.puller().Heal(ctx, a.Ino, other, pull.HealOptions{})
	check(t, err, healed.Err())
	equal(t, a.path, want)
	a.write(t, "f", 0, 1, 2)
	b.catchUp(t, a, chunk.Block)
	a.awaitWhole(t)
}

func TestHealingStaysInItsDirectory(t *testing.T) {
	t.Parallel()
	ctx, top, b := t.Context(), newSite(t), newSite(t).mkdir(t, "p")
	a := top.mkdir(t, "p")
	kill, forget := a.fragile(t)
	b.follow(t, a)
	deep := a // its path is too long to be shown in full
	for range 10 {
		deep = deep.mkdir(t, strings.Repeat("d", inode.NameMax))
	}
	deep.write(t, "f", 0, 1, 1)
	top.clone(t, deep.ino(t, "f"), "outside")
	b.catchUp(t, a, chunk.Block)
	kill()
	forget()
	other, err := a.puller().Connect(ctx, b.credential(t))
	check(t, err)
	defer other.Close()
	healed, err := a.puller().Heal(ctx, a.Ino, other, pull.HealOptions{})
	check(t, err, healed.Err())
	equal(t, a.path, describe(t, b.path))
	left, err := a.tool(t).LostChunks(ctx, wire.LostChunksArgs{Dir: inode.Root})
	if err != nil || len(left) != 1 || len(left[0].Places) != 1 || left[0].Places[0].Path != "/outside" {
		t.Errorf("lost are %+v: %v", left, err)
	}
}

func TestTheWayBackAfterARepair(t *testing.T) {
	t.Parallel()
	ctx, a, b := t.Context(), newSite(t).mkdir(t, "p"), newSite(t).mkdir(t, "p")
	kill, forget := a.fragile(t)
	b.follow(t, a)
	a.write(t, "f", 0, 3, 1)
	old := a.snap(t, "old")
	a.write(t, "f", 0, 1, 2)
	b.catchUp(t, a, 3*chunk.Block)
	kill()
	forget()
	target, err := receive.Claim(ctx, b.Dir, true)
	check(t, err, target.Promote(ctx, 0))

	f, tool := a.ino(t, "f"), a.tool(t)
	for ino, want := range map[inode.Ino]error{f: nil, f.In(old.ID): nil, f.In(old.ID + 1): status.Busy} {
		if _, err := tool.Target(ino).Repair(ctx); !errors.Is(err, want) {
			t.Fatalf("the repair in snapshot %d: %v", ino.Snap(), err)
		}
	}
	if snaps, err := a.Snaps(ctx); err != nil || !snaps[0].UUID.IsRepaired() || snaps[1].UUID.IsRepaired() {
		t.Fatalf("%+v, %v", snaps, err)
	}
	a.follow(t, b)
	a.catchUp(t, b, 0)
	a.awaitWhole(t)
}

func TestALostFileCostsNoClone(t *testing.T) {
	t.Parallel()
	ctx, from, to := t.Context(), newSite(t).mkdir(t, "p"), newSite(t).mkdir(t, "p")
	kill, forget := from.fragile(t)
	to.follow(t, from)
	from.write(t, "f", chunk.Size, 1, 1)
	kill()
	forget()
	from.write(t, "f", 0, 3, 2)
	from.clone(t, from.ino(t, "f"), "clone")
	check(t, os.Truncate(from.path+"/clone", chunk.Size), os.Rename(from.path+"/f", from.path+"/listed-first"))
	target, err := receive.Claim(ctx, to.Dir, true)
	check(t, err)
	round := &pull.Round{Site: to.puller(), Target: target}
	_, err = round.Run(ctx)
	if file, ok := errors.AsType[*send.UnreadableError](err); !ok || !file.Final {
		t.Fatalf("the service would wait for the file: %v", err)
	}
	check(t, target.Abort(ctx))
	round.GiveUp = true
	_, err = round.Run(ctx)
	check(t, err)
	equal(t, to.path+"/clone", describe(t, from.path+"/clone"))
}

func TestALostStripeIsHealed(t *testing.T) {
	t.Parallel()
	ctx, from, to := t.Context(), newSite(t).mkdir(t, "p"), newSite(t).mkdir(t, "p")
	to.code(t)
	to.follow(t, from)
	from.write(t, "f", 0, chunk.Size/chunk.Block, 1)
	to.catchUp(t, from, chunk.Size)
	tool := to.tool(t)
	rig.Eventually(t, "the chunk is coded", func() bool {
		s, err := tool.Status(ctx)
		return err == nil && s.Chunks.Stripes != nil && s.Chunks.Stripes.Chunks == 1
	})
	for i := range 2 {
		addr := to.cluster.Servers[i].Addr
		to.cluster.KillServer(i)
		to.cluster.AwaitServers(2 - i)
		_, err := tool.ForgetServer(ctx, addr, true)
		check(t, err)
	}
	to.catchUp(t, from, 0)
	to.awaitWhole(t)
}
