package data

import (
	"testing"

	"github.com/varvefs/varve/wire"
)

func (k *KeptStats) add(o *KeptStats) {
	for s, n := range o {
		k[s].Reused, k[s].Rejected, k[s].Open = k[s].Reused+n.Reused, k[s].Rejected+n.Rejected, k[s].Open+n.Open
	}
}

// checkKeptStats fails unless the worlds that are about caches have both reused and rejected pages in each situation.
func checkKeptStats(t *testing.T, kind string, k *KeptStats) {
	t.Helper()
	for i, n := range k {
		s := situation(i)
		if (kind == "kept" && s != afterAnything || kind == "warm" && s == afterAnything) && min(n.Reused, n.Rejected) == 0 {
			t.Errorf("too few pages have outlived R after %v: %+v", s, n)
		}
	}
}

// playKept runs a script for a file with copies that the reader has open and cached, and then checks all caches.
func playKept(t *testing.T, script func(*keeping, *record)) {
	t.Helper()
	_, err := playKeeping(1, nil, func(k *keeping) {
		r := k.newFile(twoCopies, 4)
		k.readAll()
		k.require(k.reader.file(r.ino).proto.Version() != 0, "the cached pages have a version")
		script(k, r)
		k.readAll()
	})
	if err != nil {
		t.Fatal(err)
	}
}

// hiddenChanges leave the size of a file as it is.
var hiddenChanges = []func(*keeping, *record){
	(*keeping).overwrite, (*keeping).cutAndExtend,
	func(k *keeping, r *record) { k.cloneOver(r, k.newFile(twoCopies, 4)) },
}

func TestClosedFileChangesUnseen(t *testing.T) {
	for _, change := range hiddenChanges {
		playKept(t, func(k *keeping, r *record) {
			k.release(r)
			change(k, r)
			k.require(len(k.reader.file(r.ino).cache.pages) > 0, "the old pages are still there")
		})
	}
}

func TestOpenFileChangesAfterChmod(t *testing.T) {
	hangUp := func(k *keeping) { k.reader.ses.Conn().Close() }
	for _, between := range []func(*keeping){func(*keeping) {}, hangUp, (*keeping).failOver} {
		for _, change := range hiddenChanges {
			playKept(t, func(k *keeping, r *record) {
				k.touch(r)
				between(k)
				k.asReader("ping", func(m *mount) error { return m.do(&wire.Ping{}, &wire.PingReply{}, nil) })
				f := k.reader.file(r.ino)
				k.require(f.caps.Held() == 0 && f.coherent() && len(f.cache.pages) > 0, "programs see pages without R")
				change(k, r)
			})
		}
	}
}

func TestOpenFileChangesWhileCutOff(t *testing.T) {
	playKept(t, func(k *keeping, r *record) {
		k.touch(r)
		for _, h := range k.masters {
			k.isolate(k.reader.host, h.host)
		}
		k.overwrite(r)
		k.require(len(k.reader.file(r.ino).cache.pages) > 0, "the reader has missed the revocation")
		clear(k.cuts)
	})
}

func TestRollbackRepeatsChunkVersion(t *testing.T) { playKept(t, (*keeping).rollBack) }

// The file returns to the chunk, and so to the version, that it had before the mount's own write.
func TestOwnWriteIsClonedAway(t *testing.T) {
	playKept(t, func(k *keeping, r *record) {
		clone, f, p := k.snapshot(r), k.reader.file(r.ino), k.bytes(pageSize)
		before := f.proto.Version()
		k.asReader("write", func(*mount) error {
			k.must("acquire", f.enterToWrite())
			defer f.leaveWritten()
			f.put(r.base, pageSize, p)
			f.cache.write(r.base, p, f.attr.Size)
			return nil
		})
		k.release(r)
		k.cloneOver(r, clone)
		k.readAll()
		k.require(f.proto.Version() == before, "the earlier version is back")
	})
}
