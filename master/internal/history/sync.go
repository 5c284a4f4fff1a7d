package history

import (
	"fmt"
	"time"

	"github.com/varvefs/varve/internal/json"
	"github.com/varvefs/varve/master/past"
	"github.com/varvefs/varve/wire"
)

// Masters fetch the time series from each other: those that do not lead follow the leader, and a new leader
// asks the others once for what they may have seen while it was away.

// SyncArgs are the arguments of wire.AskPast.
type SyncArgs struct {
	Marks []byte `json:"marks"`          // of what the requesting master has
	From  []byte `json:"from,omitempty"` // the Next of the last part
}

// SyncReply is its answer.
type SyncReply struct {
	Pieces []past.Piece `json:"pieces"`
	Next   []byte       `json:"next,omitempty"` // none: that was all
}

const (
	syncPage    = wire.MaxJSON / 2 // of bytes, which are longer in JSON
	syncTimeout = 10 * time.Second // for each part
)

// Sync answers wire.AskPast, whether this master leads or not.
func (r *Recorder) Sync(args SyncArgs) (*SyncReply, error) {
	var reply SyncReply
	var err error
	if e := r.call(func() {
		reply.Pieces, reply.Next, err = r.past.Lacking(args.Marks, args.From,
			syncPage)
	}); e != nil {
		return nil, e
	}
	return &reply, err
}

// fetch begins to ask another master for what this one lacks, if there is one to ask.
func (r *Recorder) fetch(m *Sample) {
	if r.fetching {
		return
	}
	addr := ""
	if !m.Leads && len(m.Masters) > 0 {
		addr = m.Masters[0]
	}
	for other := range r.unsynced {
		addr = other
	}
	if addr == "" {
		return
	}
	r.fetching, r.fetched = true, r.now
	marks, leads := r.past.Marks(), m.Leads
	go func() {
		err := r.fetchFrom(addr, marks, !leads)
		_ = r.call(func() { // else the master stops
			r.fetching = false
			if err != nil {
				r.cfg.Log.Debug("another master does not tell the past", "addr", addr, "err", err)
				return
			}
			delete(r.unsynced, addr)
			r.save()
		})
	}()
}

// fetchFrom takes in all that another master has beyond some marks.
func (r *Recorder) fetchFrom(addr string, marks []byte, leads bool) error {
	for args := (SyncArgs{Marks: marks}); ; {
		text, err := json.Marshal(&args)
		if err != nil {
			panic("BUG: " + err.Error())
		}
		if text, err = r.cfg.Query(addr, syncTimeout, wire.AskPast, text); err != nil {
			return err
		}
		var reply SyncReply
		if err := json.Unmarshal(text, &reply); err != nil {
			return fmt.Errorf("the past that %s tells: %w", addr, err)
		}
		if e := r.call(func() { err = r.past.Take(r.now.UnixNano(), reply.Pieces, leads) }); e != nil {
			return e
		}
		if err != nil || reply.Next == nil {
			return err
		}
		args.From = reply.Next
	}
}
