package mirror

import (
	"bytes"
	"context"
	"errors"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/varvefs/varve/admin"
	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/data/delta"
	"github.com/varvefs/varve/internal/json"
	"github.com/varvefs/varve/internal/mirror/pull"
	"github.com/varvefs/varve/internal/mirror/receive"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/test/rig"
	"github.com/varvefs/varve/wire"
)

func (s site) puller() *pull.Site {
	return &pull.Site{Client: s.Client, Tool: func(context.Context) (*admin.Client, error) { return s.cluster.Admin() }}
}

func (s site) credential(t *testing.T) string {
	text, err := os.ReadFile(s.cluster.AddCredential(t, wire.CredentialArgs{Name: "other", Path: new("/p"), Mirror: true}))
	check(t, err)
	return string(text)
}

// follow makes the directory a mirror of /p at another site.
func (s site) follow(t *testing.T, from site) {
	check(t, receive.Set(t.Context(), s.Dir, wire.MirrorSettings{Credential: from.credential(t), Source: "a", Every: 3600}))
}

// sync updates the mirror, and returns the bytes that were transferred in deltas.
func (s site) sync(t *testing.T) (bytes uint64, err error) {
	target, err := receive.Claim(t.Context(), s.Dir, true)
	check(t, err)
	err = (&pull.Round{Site: s.puller(), Target: target}).Sync(t.Context(), func(r pull.Result) { bytes += r.Bytes })
	return bytes, err
}

// catchUp updates the mirror, and checks its tree and the number of bytes transferred.
func (s site) catchUp(t *testing.T, from site, want uint64) {
	t.Helper()
	if bytes, err := s.sync(t); err != nil || bytes != want {
		t.Fatalf("%d bytes have travelled, and not %d: %v", bytes, want, err)
	}
	equal(t, s.path, describe(t, from.path))
}

func ask[Args any](t *testing.T, s site, what string, args Args) []byte {
	t.Helper()
	text, err := json.Marshal(args)
	check(t, err)
	text, err = s.Client.Ask(t.Context(), s.Ino, what, text)
	check(t, err)
	return text
}

func (s site) clone(t *testing.T, from inode.Ino, name string) {
	t.Helper()
	ask(t, s, wire.AskCopyTree, wire.CopyArgs{Source: uint64(from), Parent: uint64(s.Ino), Name: name, Time: time.Now().UnixNano()})
}

func (s site) ino(t *testing.T, name string) inode.Ino {
	n, err := s.Client.Lookup(t.Context(), s.Ino, name)
	check(t, err)
	return n.Attr.Ino
}

// write writes some blocks at an offset, and syncs them.
func (s site) write(t *testing.T, name string, off int64, blocks int, fill byte) {
	t.Helper()
	f, err := os.OpenFile(s.path+"/"+name, os.O_CREATE|os.O_WRONLY, 0o644)
	check(t, err)
	_, err = f.WriteAt(bytes.Repeat(block(fill), blocks), off)
	check(t, err, f.Sync(), f.Close())
}

func TestSharedChunksTravelOnce(t *testing.T) {
	t.Parallel()
	from, to := newSite(t).mkdir(t, "p"), newSite(t).mkdir(t, "p")
	to.follow(t, from)
	for _, off := range spots[1:] {
		from.write(t, "f", off, 256, 1)
	}
	from.clone(t, from.ino(t, "f"), "twin")
	to.catchUp(t, from, 3<<20)

	from.clone(t, from.ino(t, "f"), "clone")
	check(t, os.Remove(from.path+"/f"))
	from.write(t, "twin", 0, 1, 2)
	to.catchUp(t, from, chunk.Block)

	from.clone(t, from.ino(t, "clone"), "mixed")
	from.write(t, "mixed", chunk.Size, 1, 3)
	to.catchUp(t, from, 1<<20-reach/2)
}

func TestTheQuotaOfTheSourceWillDo(t *testing.T) {
	t.Parallel()
	from, to := newSite(t).mkdir(t, "p"), newSite(t).mkdir(t, "p")
	hard := map[string]*uint64{inode.UsageNames[inode.UsedSize]: new(uint64(1 << 20)), inode.UsageNames[inode.UsedInodes]: new(uint64(2))}
	ask(t, to, wire.AskSetQuota, wire.QuotaArgs{Ino: uint64(to.Ino), Of: "dir", Hard: hard})
	to.follow(t, from)
	from.write(t, "a", 0, 200, 1)
	from.write(t, "b", 0, 0, 0)
	to.catchUp(t, from, 200*chunk.Block)
	from.write(t, "b", 0, 200, 2)
	check(t, os.Truncate(from.path+"/a", 0))
	to.catchUp(t, from, 200*chunk.Block)
	check(t, os.Remove(from.path+"/a"), os.Remove(from.path+"/b"))
	from.write(t, "c", 0, 200, 3)
	from.write(t, "d", 0, 0, 0)
	to.catchUp(t, from, 200*chunk.Block)
	from.write(t, "d", 0, 200, 4)
	if _, err := to.sync(t); !errors.Is(err, status.QuotaExceeded) {
		t.Errorf("a snapshot beyond the quota: %v", err)
	}
}

func TestAboveAMirrorThatReceives(t *testing.T) {
	t.Parallel()
	ctx, top := t.Context(), newSite(t)
	from, above := top.mkdir(t, "source"), top.mkdir(t, "above")
	to, rng := above.mkdir(t, "m"), rand.New(rand.NewPCG(1, 0))
	check(t, receive.Set(ctx, to.Dir, wire.MirrorSettings{}))
	want, base := map[string][]string{}, (*wire.SnapInfo)(nil)
	var shown *wire.SnapInfo
	var taken []*wire.SnapInfo
	for _, name := range []string{"first", "second"} {
		change(t, rng, 50, from.path)
		from.mkdir(t, name).write(t, "f", 0, 1, 1)
		snap := from.snap(t, name)
		check(t, transfer{Base: base, Snap: snap}.run(ctx, from.Dir, to.Dir, func(r *delta.Record, e *delta.Extent) {
			if r.Op != 0 || e.Len != 0 {
				return
			}
			rig.Eventually(t, "a part has arrived", func() bool {
				m, err := receive.Get(ctx, to.Dir)
				return err == nil && m.Receipt.Start.Records > 10
			})
			s := top.snap(t, "top-"+name)
			top.clone(t, above.Ino, "clone-"+name)
			shown, taken = to.newest(t), append(taken, s)
			want[s.Name] = describe(t, to.path)[1:]
		}))
		base = snap
	}
	names := func(lines []string) (list []string) { // a clone has its own times of birth and hard links
		for _, l := range lines {
			list = append(list, l[:strings.Index(l, " = ")]+l[strings.LastIndex(l, "] "):])
		}
		return list
	}
	for _, s := range taken {
		top.clone(t, above.Ino.In(s.ID), s.Name)
		for _, path := range []string{top.pathIn(s) + "/above/m", above.pathIn(s) + "/m", to.pathIn(s)} {
			if got := describe(t, path)[1:]; !slices.Equal(got, want[s.Name]) {
				t.Errorf("%s has %q", path, got)
			}
		}
		for _, name := range []string{s.Name, strings.Replace(s.Name, "top", "clone", 1)} {
			if got := names(describe(t, top.path+"/"+name+"/m")[1:]); !slices.Equal(got, names(want[s.Name])) {
				t.Errorf("the clone %s has %q", name, got)
			}
		}
	}
	var diff wire.SnapDiff
	check(t, json.Unmarshal(ask(t, above, wire.AskSnapDiff, wire.SnapDiffArgs{SnapArgs: wire.SnapArgs{Ino: uint64(above.Ino)}, From: taken[1].ID}), &diff))
	if !slices.Equal(diff.Changes, []wire.SnapChange{{What: wire.SnapRemoved, Path: "m", Dir: true}, {What: wire.SnapAdded, Path: "m", Dir: true}}) {
		t.Errorf("the diff is %+v", diff)
	}
	tool := top.tool(t)
	if err := tool.Target(to.Ino).RemoveSnaps(ctx, shown.ID); !errors.Is(err, status.Busy) {
		t.Errorf("removing the snapshot that is shown: %v", err)
	}
	check(t, tool.Target(top.Ino).RemoveSnaps(ctx, taken[1].ID), tool.Target(to.Ino).RemoveSnaps(ctx, shown.ID))
}
