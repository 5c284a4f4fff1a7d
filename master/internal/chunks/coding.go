package chunks

import (
	"fmt"
	"strings"
	"time"

	"github.com/varvefs/varve/internal/data/class"
	"github.com/varvefs/varve/master/placement"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

const (
	// allowedKept is how long the answer of Coding.allows is kept. It takes a look at all chunkservers and sessions.
	allowedKept = 100 * time.Millisecond
	// maxLacking is how many of those that lack the feature an error names.
	maxLacking = 8
)

// Coding knows whether the cluster can make stripes.
type Coding struct {
	*term
	servers *Servers
	plan    *placement.Placement

	allowed bool
	checked time.Time
}

// Lacking returns an error that names the masters, chunkservers and mounts whose version does not know stripes, or nil.
// Its code is status.Again if all that is wrong is that the version of some mounts is not known yet.
func (c *Coding) Lacking() error {
	var names []string
	if !c.host.MastersHave(wire.Stripes) {
		names = append(names, "a master (or one has not been heard of)")
	}
	for _, s := range c.servers.sorted() {
		if s.connected() && !s.conn.Features().Has(wire.Stripes) {
			names = append(names, "chunkserver "+s.addr)
		}
	}
	for _, mount := range c.host.MountsWithout(wire.Stripes) {
		names = append(names, "mount "+mount)
	}
	if len(names) > 0 {
		return status.Errorf(status.Unsupported,
			"erasure coding needs this version everywhere; upgrade first: %s", someOf(names))
	}
	if away := c.host.MountsAway(); len(away) > 0 {
		return status.Errorf(status.Again, "erasure coding waits until these mounts have come back to this master and "+
			"told their version, or their sessions have ended: %s", someOf(away))
	}
	return nil
}

// someOf lists at most maxLacking names.
func someOf(names []string) string {
	if more := len(names) - maxLacking; more > 0 {
		names = append(names[:maxLacking], fmt.Sprintf("and %d more", more))
	}
	return strings.Join(names, ", ")
}

// allows reports whether chunks may get a stripe that have none. A mount or a chunkserver that it notices late is kept
// from stripes like one that comes later.
func (c *Coding) allows() bool {
	if now := c.host.Now(); now.Sub(c.checked) >= allowedKept {
		c.checked, c.allowed = now, c.Lacking() == nil
	}
	return c.allowed && c.host.MastersHave(wire.Stripes)
}

// codable reports whether new chunks are coded under a rule now.
func (c *Coding) codable(rule *class.Rule) bool {
	return rule.Code().Coded() && c.allows() && c.plan.Stripes().Possible(rule)
}
