package session

import (
	"context"
	"slices"

	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/wire"
)

// mostMasters bounds the addresses that are taken from masters, which an Applicant has no reason to trust.
const mostMasters = 32

// withMasters returns known and, behind them, the addresses in named that are new.
func withMasters(known, named []string) []string {
	for _, addr := range named {
		if !slices.Contains(known, addr) && len(known) < mostMasters {
			known = append(slices.Clip(known), addr)
		}
	}
	return known
}

// namedBy returns the masters that the one on conn knows, or none if it does not answer.
func namedBy(ctx context.Context, conn *link.Conn) []string {
	ctx, cancel := context.WithTimeout(ctx, connectTime)
	defer cancel()
	var who wire.WhoReply
	if conn.Call(ctx, &wire.Who{}, nil, &who) != nil {
		return nil
	}
	return who.Masters
}

// askMasters starts a scout for each master that the leader names. The leader's own scout asks nothing while the
// session has its connection, and masters may be added at any time.
func (s *Session) askMasters(conn *link.Conn) {
	conn.Start(&wire.Who{}, nil, func(r *link.Reply) {
		defer r.Free()
		var who wire.WhoReply
		if r.Decode(&who) != nil {
			return
		}
		for _, addr := range who.Masters {
			s.scoutFor(addr, nil)
		}
	})
}
