package grants

import (
	"slices"
	"testing"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/caps"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/wire"
)

// However a session loses W, its leases go into recovery; and only then.
func TestLeaseHasWOrRecovery(t *testing.T) {
	for name, tc := range map[string]struct {
		do    func(*fixture)
		keeps bool
	}{
		"answered": {do: func(f *fixture) { f.m.RevokeOthers(nil, b, f.file, inode.W); f.answer() }},
		"released": {do: func(f *fixture) { f.m.Release(a, f.file, inode.R) }},
		"seized":   {do: func(f *fixture) { f.m.Seize(a, f.file, 0) }},
		"gone":     {do: func(f *fixture) { f.mounts[a].gone = true; f.m.Revoke(nil, a, f.file, 0) }},
		"expired":  {do: func(f *fixture) { f.m.Revoke(nil, a, f.file, 0); f.m.SeizeRevoked(a) }},
		"ended":    {do: func(f *fixture) { f.m.Leave(a) }},
		"not claimed": {do: func(f *fixture) {
			f.m.Confirm(a, Claims{Held: []wire.Held{{Ino: f.file, Rights: inode.R}}})
		}},
		"lost while a lease is logged": {do: func(f *fixture) {
			f.m.Release(a, f.file, inode.R)
			f.Apply(&state.Lease{Ino: f.file, First: 7, Count: 1})
			if f.m.Check() == nil || f.m.KeepsLeases(a, f.file) {
				f.T.Error("a lease without W passes")
			}
		}},
		"asked":               {keeps: true, do: func(f *fixture) { f.m.Revoke(nil, a, f.file, 0) }},
		"closed in the trash": {keeps: true, do: func(f *fixture) { f.m.Forget(f.file) }},
		"claimed": {keeps: true, do: func(f *fixture) {
			f.m.Confirm(a, Claims{Held: []wire.Held{{Ino: f.file, Rights: rw}}})
		}},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			f.m.Grant(a, f.file, rw)
			f.Apply(&state.Lease{Ino: f.file, Count: 2})
			tc.do(f)
			if err := f.m.Check(); err != nil {
				t.Error(err)
			}
			if held := f.m.Held(f.file, a); held&inode.W != 0 != tc.keeps || len(f.recovering) == 0 != tc.keeps {
				t.Errorf("it holds %v, and %d chunks are in recovery", held, len(f.recovering))
			}
		})
	}
}

func TestVetoes(t *testing.T) {
	for name, tc := range map[string]struct {
		do   func(*fixture)
		want inode.Rights
	}{
		"none":             {func(*fixture) {}, rw},
		"grace time":       {func(f *fixture) { f.grace = true }, 0},
		"expired":          {func(f *fixture) { f.mounts[a].gone = true }, 0},
		"marked":           {func(f *fixture) { f.marked = true }, 0},
		"unread notes":     {func(f *fixture) { f.unread = true }, 0},
		"under revocation": {func(f *fixture) { f.m.Revoke(nil, a, f.file, 0) }, 0},
		"another writer":   {func(f *fixture) { f.m.Grant(b, f.file, rw) }, 0},
		"another reader":   {func(f *fixture) { f.m.Grant(b, f.file, inode.R) }, inode.R},
		"snapshot":         {func(f *fixture) { f.barrier = true }, inode.R},
		"moving out":       {func(f *fixture) { f.mounts[a].barred = true }, inode.R},
		"read-only":        {func(f *fixture) { f.mounts[a].readOnly = true }, inode.R},
		"old mount":        {func(f *fixture) { f.mounts[a].old = true }, inode.R},
	} {
		f := newFixture(t)
		tc.do(f)
		if got := f.m.Grant(a, f.file, rw); got != tc.want {
			t.Errorf("%s: granted %v, want %v", name, got, tc.want)
		}
	}
}

// A mount answers a revocation of W on a directory only after its async operations. One without W may have old ones that
// wait for the change which revokes.
func TestOnlyAWriterIsAskedForW(t *testing.T) {
	for _, held := range []inode.Rights{inode.D, caps.All} {
		f := newFixture(t)
		f.m.Grant(a, inode.Root, held)
		f.m.Revoke(nil, a, inode.Root, 0)
		f.m.Send(func(id uint64, list []*caps.Revocation) bool {
			if asked := list[0].Keep&inode.W == 0; asked != (held&inode.W != 0) {
				t.Errorf("a holder of %v may keep %v", held, list[0].Keep)
			}
			f.m.Answered(id, list, nil)
			return true
		})
		if left := f.m.Held(inode.Root, a); left != 0 {
			t.Errorf("of %v it still holds %v", held, left)
		}
	}
}

// After a failover each of two writers may have a record on the other's file, which the other's Commit revokes. Likewise
// each may write a file that an async removal of the other revokes.
func TestRevocationsOfOneDelayGoTogether(t *testing.T) {
	f := newFixture(t)
	read, other := f.Create("/read", 0, 0), f.Create("/other", 0, 0)
	for _, h := range []wire.Held{
		{Ino: inode.Root, Rights: caps.All}, {Ino: f.file, Rights: rw}, {Ino: read, Rights: inode.R}, {Ino: other, Rights: rw},
	} {
		f.m.Grant(a, h.Ino, h.Rights)
		f.m.Revoke(nil, a, h.Ino, 0)
	}
	var got [][]inode.Ino
	f.m.Send(func(_ uint64, list []*caps.Revocation) bool {
		var inos []inode.Ino
		for _, r := range list {
			inos = append(inos, r.Ino)
		}
		got = append(got, inos)
		return true
	})
	if want := [][]inode.Ino{{read}, {f.file, other}, {inode.Root}}; !slices.EqualFunc(got, want, slices.Equal) {
		t.Errorf("sent %v, want %v", got, want)
	}
}

func TestSparedMountKeepsW(t *testing.T) {
	for name, tc := range map[string]struct {
		before, after, keeps bool
	}{"alone": {keeps: true}, "behind another revocation": {before: true}, "before another": {after: true}} {
		f := newFixture(t)
		f.m.Grant(a, f.file, rw)
		f.Apply(&state.Lease{Ino: f.file, Count: 1})
		if tc.before {
			f.m.Revoke(nil, a, f.file, inode.R)
		}
		w := f.Waits().Group(func() {})
		if f.m.RevokeSparing(w, a, f.file, inode.R); tc.after {
			f.m.Revoke(nil, a, f.file, inode.R)
		}
		f.mounts[a].gone = true
		f.m.SeizeRevoked(a)
		f.m.RevokeSparing(w, a, f.file, inode.R)
		silent := f.m.SilentWriter(func(inode.Ino) bool { return true })
		if w.Waiting() || silent == a != tc.keeps || len(f.recovering) == 0 != tc.keeps {
			t.Errorf("%s: waits: %v; the silent writer is %d; in recovery: %v", name, w.Waiting(), silent, f.recovering)
		}
	}
}
