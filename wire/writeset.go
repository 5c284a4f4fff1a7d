package wire

import (
	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/codec"
)

// WriteSet tells a leader the replicas of a lease that an earlier one has granted. Each of them has all acknowledged
// writes, so the leader need not wait for the others.
type WriteSet struct {
	Chunk   chunk.ID
	Version chunk.Version
	Servers []chunk.Server
	Resends bool // the mount still has what it has written under the lease, and sends it again
}

func writeSet(c *codec.Codec, p **WriteSet) {
	if !has(c, Release6) {
		return
	}
	present := *p != nil
	if c.Bool(&present); c.Decoding() {
		*p = nil
	}
	if !present {
		return
	}
	if c.Decoding() {
		*p = new(WriteSet)
	}
	s := *p
	codec.Uint(c, &s.Chunk)
	c.U32((*uint32)(&s.Version))
	codec.List(c, &s.Servers, maxReplicas, 8, func(c *codec.Codec, id *chunk.Server) { codec.Uint(c, id) })
	c.Bool(&s.Resends)
}
