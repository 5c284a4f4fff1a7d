package client

import (
	"time"

	"github.com/varvefs/varve/client/writeback"
	"github.com/varvefs/varve/internal/net/health"
	"github.com/varvefs/varve/wire"
)

// watchServers begins to look for sick chunkservers, and to report them to the master.
func (c *Client) watchServers() {
	monitor := c.servers.Health()
	monitor.Redial = c.redial
	c.spawn(func() { monitor.Run(c.ctx) })
	c.spawn(func() { c.routes.Run(c.ctx, routesEvery) })
	c.spawn(func() { c.watchdog.Run(c.ctx) })
	c.spawn(func() {
		t := time.NewTicker(health.ReportEvery)
		defer t.Stop()
		for {
			select {
			case <-c.ctx.Done():
				return
			case <-t.C:
			case <-monitor.Changed():
			}
			_ = c.reporter.Report(c.ctx) // the session logs the loss of its connection
		}
	})
}

// redial ends the connections to a chunkserver or to the master: see health.Monitor.Redial.
func (c *Client) redial(to wire.Replica, why error) {
	if to.Server == 0 {
		c.ses.Redial(to.Addr, why)
	} else {
		c.servers.Redial(to, why)
		for _, addr := range c.cfg.Masters {
			c.servers.Health().Doubt(health.Master(addr))
		}
	}
	// One wait for all paths, instead of one for each.
	if own := c.servers.Health().OwnLink(); !c.ownLink.Swap(own) && own {
		c.servers.DoubtAll()
	}
}

// masterPaths is the client's health.Monitor as its session sees it.
type masterPaths struct{ m *health.Monitor }

// SmallPackets is session.Paths'.
func (p masterPaths) SmallPackets(addr string) bool { return p.m.SmallPackets(health.Master(addr)) }

// Doubt is session.Paths'.
func (p masterPaths) Doubt(addr string) { p.m.Doubt(health.Master(addr)) }

// waiting tells the watchdog of a chunk whose writes have been waiting for their replicas.
func (c *Client) waiting(w *writeback.Chunk, nanos int64, chained bool) {
	if d := time.Duration(nanos); d >= health.Lag {
		loc := w.Loc()
		c.watchdog.Waits(health.Wait{Chunk: loc.Chunk, Replicas: loc.Replicas, For: d, Write: true, Chained: chained})
	}
}
