package writeback

import (
	"math"
	"testing"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// These tests hold rules that the simulation of whole clusters has found.

func fileForTest() *File {
	f := New(&Config{Memory: &pool{}, Patience: math.MaxInt64, MaxDirty: 1e9}, 1, 0, 0)
	return &f
}

// TestReplacedBytesArePromised: who waits for bytes that a later write or hole takes the place
// of waits for that.
func TestReplacedBytesArePromised(t *testing.T) {
	for _, replace := range []func(*File){
		func(f *File) { f.Write(2, 0, make([]byte, 200), false) },
		func(f *File) { f.Write(2, 40, make([]byte, 200), false) },
		func(f *File) { f.Zero(2, 0, 200, func(uint32) bool { return true }) },
	} {
		f := fileForTest()
		f.Write(1, 50, make([]byte, 100), false)
		synced := f.Stamp()
		f.Push()
		replace(f)
		if f.Durable(synced) || f.Settled(synced) {
			t.Error("what was written before a sync counts as durable, and nothing was sent")
		}
		if w := f.Chunk(0); !w.anyReady() {
			t.Error("nobody sends what a sync waits for")
		}
	}
}

// TestEmptyChunkGoesWithW: a chunk whose dirty bytes were cut off before it had a lease does
// not keep W here.
func TestEmptyChunkGoesWithW(t *testing.T) {
	f := fileForTest()
	f.Write(1, 100, make([]byte, 100), false)
	f.Claim()
	f.CutTo(50)
	if !f.BeginCut() {
		t.Fatal("something is in flight that was never sent")
	}
	f.WasCut(2, 50, 50, 2)
	f.Unclaim()
	f.Claim()
	f.Compose(3, CommitAll, true, &wire.CommitFile{})
	f.Unclaim()
	if f.Pending() {
		t.Error("there is still something to tell of a file without bytes or leases")
	}
}

// TestBlindAfterCut: the answer to a truncation from before W was lost says nothing of what
// others have done since, so that stranded data is given up.
func TestBlindAfterCut(t *testing.T) {
	f := fileForTest()
	f.Chunk(0)
	f.Use(1, 0).Lease(wire.ChunkLoc{Chunk: 1, Version: 1, Min: 1, Valid: chunk.Size, Fresh: true, Replicas: []wire.Replica{{Server: 1}}})
	f.Write(1, 0, make([]byte, 100), false)
	f.Changed(1, true)
	f.LostW()
	f.WasCut(2, 50, 50, 7)
	if f.RegainedW(50, 7, true) {
		t.Error("stranded data is written although others may have changed the file")
	}
	if err, _ := f.Failure(); err == nil {
		t.Error("nobody learns that it is lost")
	}
}

// TestLearnWhileClaimed: what programs do not see is learned although the file is claimed, but for what a
// Commit may have told that is in work when W is lost.
func TestLearnWhileClaimed(t *testing.T) {
	f := fileForTest()
	f.Claim()
	if f.Learn(5, 5, true) || !f.Learn(5, 5, false) {
		t.Error("a file whose times are being set is not as the master says")
	}
	f.Unclaim()
	f.Changed(1, true)
	f.Claim()
	m := &wire.CommitFile{Size: 9, Mtime: 9}
	f.Compose(2, CommitNews, false, m)
	f.LostW()
	if f.Learn(5, 5, false) {
		t.Error("what a Commit tells is forgotten before the answer")
	}
	f.Committed(3, m, status.NoLease)
	if f.Unclaim(); f.Learn(5, 5, false) || !f.RegainedW(5, 5, true) {
		t.Error("what the master has refused is not told again")
	}
}

// TestCutOfAllThatWasSent: the replicas have taken a write, and it is cut off before it is durable. They have the
// version of the lease only in memory then, and the master must not rely on it.
func TestCutOfAllThatWasSent(t *testing.T) {
	f, w := leased(0)
	f.Write(1, 5000, make([]byte, 10), false)
	f.Flush()
	s := sendNext(t, w, &conn{}, &conn{})
	for _, id := range []chunk.Server{1, 2} {
		w.Answered(1, s.Extents[0], s.Round, id, nil)
	}
	w.Next(1)
	f.Claim()
	if f.CutTo(100); !f.BeginCut() {
		t.Fatal("something is in flight")
	}
	f.WasCut(2, 100, 100, 2)
	var m wire.CommitFile
	if f.Compose(3, CommitAll, true, &m); len(m.Ended) > 0 {
		t.Error("the master is told of a version that no disk has")
	}
}

// TestReplicaFailsBehindTheLease: a replica is missed while the master is told that the lease ends, and everything
// is durable. Nobody can wait for it then: whoever gives W back would do so for ever.
func TestReplicaFailsBehindTheLease(t *testing.T) {
	f, w := leased(100)
	syncNoted(t, f, w, wire.Note{Size: 100, Mtime: 5})
	f.Claim()
	m := &wire.CommitFile{Size: 100, Mtime: 5}
	if f.Compose(2, CommitAll, false, m); len(m.Ended) != 1 {
		t.Fatalf("the lease does not end: %+v", m)
	}
	w.breaks(1, status.Closed)
	w.start()
	if s := w.Next(2); s.Do != Rest { // a Drop would lift the copies above the version at which the lease ends
		t.Errorf("step %d while the lease ends", s.Do)
	}
	f.Committed(3, m, nil)
	f.Told(m, 100, 5, 100)
	f.Unclaim()
	for s := w.Next(3); s.Do != Rest; s = w.Next(3) {
		t.Errorf("step %d for a chunk without a lease", s.Do)
		w.Stop()
		break
	}
	if !f.Settled(f.Stamp()) {
		t.Error("what is durable is waited for")
	}
}

// TestOlderCopiesWillNotDo: a lease is given up, because none of its replicas can be reached, and a master that has just begun
// to lead knows a copy of before. It lacks what was written since and is not kept here.
func TestOlderCopiesWillNotDo(t *testing.T) {
	f, w := leased(100)
	syncNoted(t, f, w, wire.Note{Size: 100, Mtime: 5})
	loc := w.Loc()
	loc.Version, loc.Min = 2, 2
	w.Lease(loc)
	f.Write(2, 0, make([]byte, 100), false)
	syncNoted(t, f, w, wire.Note{Size: 100, Mtime: 6})
	f.Write(3, 50, make([]byte, 10), false) // which waits for a lease now
	w.askAnew()
	loc.Min = 1
	if at := f.Place(loc); at.Min != 2 {
		t.Errorf("copies from version %d on will do", at.Min)
	}
	if at, known, _ := f.Where(0); !known || at.Min != 2 {
		t.Errorf("later copies from version %d on will do, known %v", at.Min, known)
	}
	loc.Chunk, loc.Version = 8, 3 // another one has taken its place
	if at := f.Place(loc); at.Min != 1 {
		t.Errorf("copies of another chunk must have version %d", at.Min)
	}
}

// TestLateWrites: a replica that has been silent may have writes in its kernel that were given up. All replicas get a new version
// before anything is sent again. One that has ended the connection itself has nothing left of it.
func TestLateWrites(t *testing.T) {
	for code, want := range map[status.Code]Action{status.Timeout: Drop, status.Closed: Send} {
		f, w := leased(100)
		f.Flush()
		s := sendNext(t, w, &conn{}, &conn{})
		w.Answered(1, s.Extents[0], s.Round, 1, nil)
		w.Answered(1, s.Extents[0], s.Round, 2, code)
		probe := w.Next(1)
		if probe.Do != Probe {
			t.Fatalf("after %v comes step %d", code, probe.Do)
		}
		w.Probed(1, &probe, nil, false) // it answers again
		if next := w.Next(1); next.Do != want || len(next.Failed) > 0 {
			t.Errorf("after %v comes step %d, which drops %v", code, next.Do, next.Failed)
		}
	}
}

// A mount that starts while the chunkservers restart has never reached them, and waits like any other.
func TestWritesWaitForUnreachedServers(t *testing.T) {
	f, w := leased(100)
	f.cfg.Patience = 3600e9
	f.Flush()
	sent := sendNext(t, w, &conn{}, &conn{})
	w.Answered(1, sent.Extents[0], sent.Round, 1, status.Closed)
	w.Answered(1, sent.Extents[0], sent.Round, 2, status.Closed)
	s := w.Next(1)
	w.Probed(600e9, &s, map[chunk.Server]error{1: status.Closed, 2: status.Closed}, true)
	if err, _ := f.Failure(); err != nil || !f.Covers(0, 0, 100) {
		t.Errorf("the write was given up: %v", err)
	}
}

// TestFailedDropIsRepeated: the master may have raised copies that did not answer it. The lease goes on, and ends, only
// with a version above theirs, even if all replicas are back.
func TestFailedDropIsRepeated(t *testing.T) {
	f, w := leased(100)
	f.Flush()
	sent := sendNext(t, w, &conn{}, &conn{})
	w.Answered(1, sent.Extents[0], sent.Round, 1, nil)
	w.Answered(1, sent.Extents[0], sent.Round, 2, status.Closed)
	s := w.Next(1)
	w.Probed(1, &s, map[chunk.Server]error{2: status.Closed}, false)
	s = w.Next(1)
	w.Dropped(1, &s, nil, status.NoServers)
	for s = w.Next(2); s.Do == Pause; {
		s = w.Next(2)
	}
	w.Probed(2, &s, nil, false)
	if s = w.Next(2); s.Do != Drop || len(s.Failed) > 0 {
		t.Errorf("then comes step %d, which drops %v", s.Do, s.Failed)
	}
}

// TestLastReplicaComesBack: while one replica restarts the master finds the other one dead. However long the restart
// takes, the first is not dropped when it is back.
func TestLastReplicaComesBack(t *testing.T) {
	f, w := leased(100)
	f.Flush()
	sent := sendNext(t, w, &conn{}, &conn{})
	w.Answered(1, sent.Extents[0], sent.Round, 1, nil)
	w.Answered(1, sent.Extents[0], sent.Round, 2, status.Closed)
	drop := func(unreached map[chunk.Server]error) Step {
		s := w.Next(1)
		for s.Do == Pause {
			s = w.Next(1)
		}
		w.Probed(1, &s, unreached, false)
		return w.Next(1)
	}
	for range 2 * maxRecoveries {
		s := drop(map[chunk.Server]error{2: status.Closed})
		w.Dropped(1, &s, nil, status.NoServers)
	}
	if s := drop(nil); s.Do != Drop || len(s.Failed) > 0 {
		t.Errorf("then comes step %d, which drops %v", s.Do, s.Failed)
	}
}

// TestChunkGoesWhileItIsRaised: the writer asks for another lease, and gives nothing up.
func TestChunkGoesWhileItIsRaised(t *testing.T) {
	f, w := leased(100)
	w.Dropped(2, &Step{Round: w.round}, nil, status.NoChunk)
	if err, _ := f.Failure(); err != nil || !w.again {
		t.Errorf("the file has failed with %v; the chunk goes on: %v", err, w.again)
	}
}

// TestLeaseGoesBeforeW: a mount that was taken for dead may lose a lease before it hears that W is lost. The master may
// have freed the chunk as one that was never written, and what is durable is no longer kept here.
func TestLeaseGoesBeforeW(t *testing.T) {
	for name, lose := range map[string]func(*File, *Chunk){
		"the master refuses to drop a replica": func(f *File, w *Chunk) {
			w.Dropped(2, &Step{Round: w.round}, nil, status.NoLease)
			f.LostW()
		},
		"the master refuses to end the lease": func(f *File, _ *Chunk) {
			f.Claim()
			m := &wire.CommitFile{Size: 100, Mtime: 5}
			f.Compose(2, CommitAll, false, m)
			f.Committed(3, m, status.NoLease)
		},
	} {
		f, w := leased(100)
		syncNoted(t, f, w, wire.Note{Size: 100, Mtime: 5})
		id := w.Loc().Chunk
		if lose(f, w); f.Left()[0] != id {
			t.Errorf("%s: nobody looks whether chunk %v is still there: %v", name, id, f.Left())
		}
	}
}

// TestCutChunkIsNotMissed: a chunk that this mount has cut off need not be there when W comes back.
func TestCutChunkIsNotMissed(t *testing.T) {
	f, w := leased(100)
	syncNoted(t, f, w, wire.Note{Size: 100, Mtime: 5})
	w.askAnew()
	f.WasCut(2, 0, 0, 6)
	if f.LostW(); len(f.Left()) > 0 {
		t.Errorf("chunks %v are looked for", f.Left())
	}
}

// TestLeaseDeniedAfterAnOutage: the time without a network does not count against a chunk whose lease is then denied.
func TestLeaseDeniedAfterAnOutage(t *testing.T) {
	f, w := leased(100)
	f.Flush()
	sent := sendNext(t, w, &conn{}, &conn{})
	w.Answered(1, sent.Extents[0], sent.Round, 1, status.Timeout)
	w.Answered(1, sent.Extents[0], sent.Round, 2, status.Timeout)
	w.Next(1)
	w.askAnew()
	ask := w.Next(2)
	w.Granted(3600e9, &ask, nil, status.NoLease)
	if err, _ := f.Failure(); err != nil || !f.RegainedW(0, 0, true) || f.Durable(f.Stamp()) {
		t.Errorf("the data is given up: %v", err)
	}
}

// TestCommitWithoutAnswer: what a Commit has told before its session ended is not another mount's change.
func TestCommitWithoutAnswer(t *testing.T) {
	for mtime, own := range map[int64]bool{9: true, 10: false} {
		f := fileForTest()
		f.Changed(1, true)
		f.Claim()
		m := &wire.CommitFile{Size: 9, Mtime: 9}
		f.Compose(2, CommitNews, false, m)
		f.Committed(3, m, status.NoLease)
		f.Unclaim()
		if f.LostW(); f.RegainedW(9, mtime, true) != own {
			t.Errorf("with the time %d the data is kept: %v", mtime, !own)
		}
	}
}

// TestNoteOfAForgottenChunk: the master may find a note of a lease that the mount has given up long before it lost W.
func TestNoteOfAForgottenChunk(t *testing.T) {
	f, w := leased(100)
	syncNoted(t, f, w, wire.Note{Size: 100, Mtime: 5})
	w.askAnew()
	f.Changed(2, false)
	f.Claim()
	m := &wire.CommitFile{Size: 100, Mtime: 6}
	f.Compose(2, CommitAll, false, m)
	f.Committed(3, m, status.NoLease)
	if f.Unclaim(); !f.RegainedW(100, 5, true) {
		t.Error("its own note is taken for another mount's change")
	}
}

// TestRetainedBytes: what is durable behind the committed size is read and sent again after W was lost, if it was little.
func TestRetainedBytes(t *testing.T) {
	for limit, kept := range map[FixedRetention]bool{1 << 20: true, 1: false} {
		f, w := leased(100)
		f.cfg.Retention = limit
		f.Changed(1, true)
		f.SyncLast(wire.Note{}, 0)
		f.Flush()
		sent := sendNext(t, w, &conn{}, &conn{})
		w.Answered(1, sent.Extents[0], sent.Round, 1, nil)
		w.Answered(1, sent.Extents[0], sent.Round, 2, nil)
		f.LostW()
		read := len(f.Overlay(0, 0, make([]byte, 100))) == 0
		if regained := f.RegainedW(0, 0, len(f.Left()) == 0); regained != kept || read != kept || f.Durable(f.Stamp()) == kept {
			t.Errorf("with a limit of %d: read %v, kept %v", limit, read, regained)
		}
		f.Claim()
		for _, how := range []How{CommitNews, CommitIdle, CommitAll} {
			if f.Compose(2, how, false, &wire.CommitFile{Size: 100}) {
				t.Errorf("with a limit of %d: Commit %d tells the size before the bytes are durable again", limit, how)
			}
		}
	}
}

// Bytes that are retained for another reason must not be sent again to a chunk that another mount has had since.
func TestYieldedChunkIsNotRetained(t *testing.T) {
	f := fileForTest()
	f.cfg.Retention = FixedRetention(chunk.Size)
	for index := range uint32(2) {
		f.Write(1, int64(index)*chunk.Size, make([]byte, 100), false)
		if w := f.Chunk(index); !w.retain(w.dirty[0]) {
			t.Fatal("nothing is retained")
		}
	}
	both := f.retained.bytes
	if f.Yielded(0); len(f.retained.chunks) != 1 || len(f.retained.chunks[1]) != 1 || f.retained.bytes != both/2 {
		t.Errorf("it retains %+v", f.retained)
	}
}

// The master may grant an open lease once more. The writes that were synced under it cannot be sent again.
func TestWriteSetOfAForgottenLease(t *testing.T) {
	f, w := leased(100)
	loc := w.Loc()
	w.fresh = false
	syncNoted(t, f, w, wire.Note{Size: 100, Mtime: 5})
	f.forgetChunk(0)
	w = f.Use(2, 0)
	w.Lease(loc)
	if w.fresh = false; w.WriteSet().Resends {
		t.Error("the mount offers to send again what it no longer has")
	}
}
