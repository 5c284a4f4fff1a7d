package chunkd

import (
	"time"

	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// access says when a guest may make a request. Holders of the cluster key may make all.
type access uint8

const (
	never      access = iota
	withToken         // the handler passes the connection to tokens.open
	afterToken        // it has no token: the guest must have shown one before, and has an allowance
)

// row is one kind of request at the data port.
type row struct {
	serve  func(*Server, *link.Request)
	guests access
}

// requests has all that the data port serves. The masters' orders come on the agents' connections only.
var requests = map[wire.Kind]row{
	wire.KindWrite:        {(*Server).write, withToken},
	wire.KindRead:         {(*Server).read, withToken},
	wire.KindReadChanges:  {(*Server).readChanges, withToken},
	wire.KindMap:          {(*Server).mapRanges, withToken},
	wire.KindDiskOf:       {(*Server).diskOf, withToken},
	wire.KindReserveSpace: {(*Server).reserve, withToken},
	wire.KindSignedSync:   {(*Server).signedSync, withToken},
	wire.KindProbe:        {(*Server).answerProbe, afterToken},
	wire.KindSlowDisk:     {(*Server).slowDisk, afterToken},
	wire.KindSync:         {(*Server).sync, never},
	wire.KindAskOrigins:   {(*Server).origins, never},
	wire.KindCommon:       {(*Server).common, never},
	wire.KindPlaces:       {(*Server).places, never},
	wire.KindLend:         {(*Server).lend, never}, // the files have everybody's data
	wire.KindPing:         {(*Server).acknowledge, never},
	wire.KindKnowsNotes:   {(*Server).acknowledge, never},
}

// gate is where the requests of mounts and of other chunkservers come in.
type gate struct{ s *Server }

// Serve checks a request against its row, and serves or refuses it.
func (g gate) Serve(c *link.Conn, r *link.Request) {
	s := g.s
	if !r.Followed() {
		defer s.shelf.push()
	}
	if !s.enter(r) {
		return
	}
	var err error
	switch row := requests[r.Kind]; {
	case confined(c) && row.guests == never:
		err = status.Errorf(status.Access, "a request of kind %#x needs the cluster key", uint16(r.Kind))
	case row.serve == nil:
		err = status.Errorf(status.Unsupported, "request of kind %#x at a chunkserver", uint16(r.Kind))
	default:
		if row.guests == afterToken && confined(c) {
			err = s.guests.spend(c, time.Now())
		}
		if err == nil {
			row.serve(s, r)
			return
		}
	}
	r.Free()
	s.refuse(r, err)
}

// Opened implements link.Watcher.
func (g gate) Opened(c *link.Conn) {
	if confined(c) {
		g.s.guests.opened(c)
	}
}

// Closed implements link.Watcher.
func (g gate) Closed(c *link.Conn, _ error) {
	g.s.shelf.push() // the request that was to follow may have been malformed
	if confined(c) {
		g.s.guests.closed(c)
	}
}

// confined reports whether a connection has come with a credential.
func confined(c *link.Conn) bool {
	_, ok := c.Credential()
	return ok
}

// acknowledge answers a request that only wants an answer.
func (s *Server) acknowledge(r *link.Request) {
	r.Free()
	r.Reply(nil, nil, nil)
	s.leave()
}
