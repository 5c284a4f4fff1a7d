package client

import (
	"github.com/varvefs/varve/client/limits"
	"github.com/varvefs/varve/client/reader"
)

// SetMemory tells the client how much memory the process may use, at any time. What Config
// says stays the most that each purpose gets. Writes wait when there is none left for them, less
// is read ahead, and less is kept.
func (c *Client) SetMemory(bytes int64) {
	m := c.cfg.Machine
	m.Memory = bytes
	most := limits.For(m, c.cfg.limits())
	c.throttle.mu.Lock()
	defer c.throttle.mu.Unlock()
	c.throttle.machine = most
	c.resizeBuffers()
	c.table.limit.Store(most.Inodes)
}

// limits are those that whoever uses the client has chosen.
func (cfg *Config) limits() limits.Limits {
	return limits.Limits{WriteBuffer: cfg.WriteBuffer, ReadAhead: cfg.ReadAhead, Cache: cfg.CacheBytes, Inodes: int64(cfg.Inodes)}
}

// readerLimits are those of the reader.
func readerLimits(most *limits.Limits) reader.Limits {
	return reader.Limits{Cache: most.Cache, Ahead: most.ReadAhead, AheadHDD: most.ReadAheadHDD, Maps: most.Maps, Files: most.LentFiles}
}
