package chunks

import (
	"slices"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/internal/pipeline"
	"github.com/varvefs/varve/master/placement"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// clones is copy-on-write for chunks that several files share. Before a mount gets a lease on such a chunk, its
// chunkservers clone it under another number, which copies no bytes, and the file gets the clone. That is logged when
// the clones are durable, right before the lease: what was cloned in vain is never read, and the next clone with that
// number has the same bytes. It is deleted when that number is given up: see state.Effects.Unused.
type clones struct {
	*term
	servers  *Servers
	orders   *orders
	replicas *Replicas
	origins  *origins
	making   map[chunk.ID]*cloning // by the number of the clone
	logging  map[position]bool     // the entry that gives the file its clone is on its way to the changelog
}

// position is where a chunk is in the tree.
type position struct {
	ino   inode.Ino
	index uint32
}

// cloning is one clone in the making.
type cloning struct {
	state.Clone
	at      position
	asked   []chunk.Server
	pending int // orders
	good    []chunk.Server
	err     error // of the last order that failed
	waiters []func(error)

	withheld []cloneReport
}

// cloneReport is a copy of a clone, as a chunkserver has reported it on a connection.
type cloneReport struct {
	server chunk.Server
	conn   Conn
	copy   placement.Copy
}

func newClones(o *origins) *clones {
	return &clones{
		term: o.term, servers: o.servers, orders: o.orders, replicas: o.replicas, origins: o,
		making: map[chunk.ID]*cloning{}, logging: map[position]bool{},
	}
}

// needed returns the clone that a file needs before it is written at a position. It needs none if its clone is being
// logged: a lease comes behind that entry.
func (c *clones) needed(at position) (state.Clone, bool) {
	if c.logging[at] {
		return state.Clone{}, false
	}
	return c.host.State().Shared(at.ino, at.index)
}

// withhold keeps a chunkserver's report of a copy from placement while that is a clone that the changelog does not have
// yet, and reports whether it is one.
func (c *clones) withhold(s *server, reported placement.Copy) bool {
	k := c.making[reported.Chunk]
	if k != nil {
		k.withheld = append(k.withheld, cloneReport{s.id, s.conn, reported})
	}
	return k != nil
}

// cloning reports whether a clone of a chunk is being made.
func (c *clones) cloning(id chunk.ID) bool {
	for _, k := range c.making {
		if k.From == id {
			return true
		}
	}
	return false
}

// involve reports whether a chunkserver makes a clone that the changelog does not have yet.
func (c *clones) involve(server chunk.Server) bool {
	for _, k := range c.making {
		if slices.Contains(k.asked, server) {
			return true
		}
	}
	return false
}

// capable lists the chunkservers that have a valid copy of a chunk and can clone it.
func (c *clones) capable(id chunk.ID) (list []chunk.Server) {
	for _, server := range c.replicas.Valid(id) {
		if s := c.servers.byID[server]; s.connected() && s.conn.Features().Has(wire.Snapshots) {
			list = append(list, server)
		}
	}
	return list
}

// start orders a clone from all capable chunkservers, and then calls done. Two files that share a chunk may want the
// same clone: the second one checks again when the first has it.
func (c *clones) start(want state.Clone, at position, done func(error)) {
	if k := c.making[want.To]; k != nil {
		k.waiters = append(k.waiters, done)
		return
	}
	servers := c.capable(want.From)
	k := &cloning{Clone: want, at: at, asked: servers, pending: len(servers), waiters: []func(error){done}}
	c.making[want.To] = k
	m := &wire.Clone{Epoch: c.host.Epoch(), From: k.From, Version: k.At, To: k.To, ToVersion: 1}
	m.Origin = c.origins.ofClone(at, k.From)
	for _, server := range servers {
		c.orders.send(server, cloneLimit, m, nil, func(err error) {
			if err == nil {
				k.good = append(k.good, server)
			} else {
				k.err = err
				c.log.Warn("a chunk could not be cloned", "chunk", k.From, "server", server, "err", err)
			}
			if status.CodeOf(err) == status.NoChunk {
				c.replicas.plan.Lost(server, []chunk.ID{k.From})
			}
			if k.pending--; k.pending == 0 {
				c.commit(k)
			}
		})
	}
}

// commit gives the file its clone, if enough chunkservers have made it.
func (c *clones) commit(k *cloning) {
	if len(k.good) < c.writeQuorum(k.at.ino) {
		if status.CodeOf(k.err) != status.NoSpace {
			k.err = status.Errorf(status.NoServers, "chunk %v: of its chunkservers %d could clone it", k.From, len(k.good))
		}
		c.end(k, k.err)
		return
	}
	c.cfg.Clones.Inc()
	c.logging[k.at] = true
	c.host.Log(&state.Unshare{Ino: k.at.ino, Index: k.at.index, Clone: k.To}, func(res state.Result, err error) {
		delete(c.logging, k.at)
		if pipeline.Err(&res, err) == nil {
			c.replicas.plan.Load(k.To)
			c.replicas.plan.Settle(k.To, k.good)
			c.replicas.plan.Healing().Cloned(k.From, k.To)
			k.withheld = slices.DeleteFunc(k.withheld, func(r cloneReport) bool { return slices.Contains(k.good, r.server) })
		}
		c.end(k, nil) // what other files need may have changed
	})
	k.notify(nil)
}

// end tells placement of the copies that it has not got with the clone: no chunkserver reports them a second time.
func (c *clones) end(k *cloning, err error) {
	delete(c.making, k.To)
	for _, r := range k.withheld {
		if s := c.servers.byID[r.server]; s.connected() && s.conn == r.conn {
			c.replicas.plan.Report(c.nanos(), r.server, []placement.Copy{r.copy}, false)
		}
	}
	k.notify(err)
}

func (k *cloning) notify(err error) {
	waiters := k.waiters
	k.waiters = nil
	for _, f := range waiters {
		f(err)
	}
}
