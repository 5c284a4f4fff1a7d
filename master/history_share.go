package master

import (
	"fmt"
	"time"

	"github.com/varvefs/varve/internal/json"
	"github.com/varvefs/varve/master/past"
	"github.com/varvefs/varve/wire"
)

// Masters fetch the figures of the past from each other: those that do not lead follow the leader, and a new leader
// asks the others once for what they may have seen while it was away.

// pastArgs are the arguments of wire.AskPast.
type pastArgs struct {
	Marks []byte `json:"marks"`          // of what the one who asks has
	From  []byte `json:"from,omitempty"` // the Next of the last part
}

// pastReply is its answer.
type pastReply struct {
	Pieces []past.Piece `json:"pieces"`
	Next   []byte       `json:"next,omitempty"` // none: that was all
}

const (
	pastPart     = wire.MaxJSON / 2 // of bytes, which are longer in JSON
	pastPatience = 10 * time.Second // for each part
)

// askPast answers wire.AskPast, whether this master leads or not.
func (l *loop) askPast(q *request, text []byte) {
	var args pastArgs
	if err := decodeArgs(text, &args); err != nil {
		l.refuse(q, err)
		return
	}
	h := l.historian
	l.answerLater(q, func() (any, error) {
		var reply pastReply
		var err error
		if e := h.ask(func() { reply.Pieces, reply.Next, err = h.past.Lacking(args.Marks, args.From, pastPart) }); e != nil {
			return nil, e
		}
		return &reply, err
	})
}

// fetch begins to ask another master for what this one lacks, if there is one to ask.
func (h *historian) fetch(m *moment) {
	if h.fetching {
		return
	}
	addr := ""
	if !m.leads && len(m.masters) > 0 {
		addr = m.masters[0]
	}
	for owing := range h.owed {
		addr = owing
	}
	if addr == "" {
		return
	}
	h.fetching, h.fetched = true, h.now
	marks, leads := h.past.Marks(), m.leads
	go func() {
		err := h.fetchFrom(addr, marks, !leads)
		_ = h.ask(func() { // else the master stops
			h.fetching = false
			if err != nil {
				h.slog.Debug("another master does not tell the past", "addr", addr, "err", err)
				return
			}
			delete(h.owed, addr)
			h.save()
		})
	}()
}

// fetchFrom takes in all that another master has beyond some marks.
func (h *historian) fetchFrom(addr string, marks []byte, leads bool) error {
	for args := (pastArgs{Marks: marks}); ; {
		text, err := json.Marshal(&args)
		if err != nil {
			panic("BUG: " + err.Error())
		}
		if text, err = toLeader(addr, h.cfg, pastPatience, wire.AskPast, text); err != nil {
			return err
		}
		var reply pastReply
		if err := json.Unmarshal(text, &reply); err != nil {
			return fmt.Errorf("the past that %s tells: %w", addr, err)
		}
		if e := h.ask(func() { err = h.past.Take(h.now.UnixNano(), reply.Pieces, leads) }); e != nil {
			return e
		}
		if err != nil || reply.Next == nil {
			return err
		}
		args.From = reply.Next
	}
}
