package fileproto

import (
	"time"

	"github.com/varvefs/varve/client/writeback"
	"github.com/varvefs/varve/wire"
)

// Step stores the next write-back step of a chunk in s, and carries it out unless it involves chunkservers: Send, Probe
// and the steps of a stripe are left to the caller. It returns false if no step is left.
func (f *Inode) Step(w *writeback.Chunk, s *writeback.Step) bool {
	host := f.m.Host
	f.Dispatch() // the outcome of the last step may have freed the inode
	if f.over() {
		w.Stop()
		return false
	}
	*s = w.Next(host.Now())
	switch s.Do {
	case writeback.Rest:
		return false
	case writeback.Pause:
		if s.Why != "" {
			f.m.Log.Info(s.Why, "inode", uint64(f.ino), "chunk", w.Index(), "err", s.Err)
		}
		f.sleep(f.m.Life, time.Duration(s.For))
	case writeback.Regain:
		f.regain()
	case writeback.AskLease:
		f.askLease(w, s)
	case writeback.Drop:
		f.dropReplicas(w, s)
	}
	return true
}

// over reports whether the inode is gone or the mount has ended.
func (f *Inode) over() bool { return f.life.Freed() || f.m.ended() }

// askLease asks for the write lease of a chunk.
func (f *Inode) askLease(w *writeback.Chunk, s *writeback.Step) {
	if f.Async.Making {
		_ = f.Wait(f.m.Life) // the reply to the file's wire.Make brings the lease
		return
	}
	var reply wire.LeaseReply
	req := &wire.Lease{Ino: f.ino, First: w.Index(), Count: 1, Refused: string(s.Loc.Token), Last: w.WriteSet()}
	err := f.call(f.m.Life, req, &reply, nil)
	if !f.over() {
		w.Granted(f.m.Host.Now(), s, reply.Chunks, err)
	}
}

// dropReplicas has the master drop replicas that have failed.
func (f *Inode) dropReplicas(w *writeback.Chunk, s *writeback.Step) {
	var reply wire.LeaseReply
	err := f.call(f.m.Life, &wire.LeaseFail{
		Ino: f.ino, Index: w.Index(), Chunk: s.Loc.Chunk, Version: s.Loc.Version, Failed: s.Failed,
		Refill: s.Whole, Durable: s.Durable, Last: w.WriteSet(),
	}, &reply, nil)
	if !f.over() {
		w.Dropped(f.m.Host.Now(), s, reply.Chunks, err)
	}
}
