package data

import (
	"cmp"
	"slices"

	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/test/sim/seed"
	"github.com/varvefs/varve/wire"
)

// call asks and waits for the answer. Only fibers may.
func (p *process) call(c *link.Conn, req, reply wire.Message) error {
	_, err := p.callData(c, req, reply)
	return err
}

// callData is call for an answer that brings data. The caller may give that to buffer.Put.
func (p *process) callData(c *link.Conn, req, reply wire.Message) ([]byte, error) {
	return p.exchange(c, req, nil, reply)
}

// exchange is callData for a request that may have data, too.
func (p *process) exchange(c *link.Conn, req wire.Message, with []byte, reply wire.Message) (data []byte, err error) {
	if reply == nil {
		reply = &wire.Empty{}
	}
	done, cond := false, seed.Cond{}
	c.Start(req, with, func(r *link.Reply) {
		if err = r.Decode(reply); err == nil {
			data = appendPooled(nil, r.Data)
		}
		r.Free()
		done = true
		cond.Broadcast()
	})
	for !done {
		cond.Wait(p.w.Run)
	}
	return data, err
}

func sortCopies(list []wire.Copy) {
	slices.SortFunc(list, func(a, b wire.Copy) int { return cmp.Compare(a.Chunk, b.Chunk) })
}
