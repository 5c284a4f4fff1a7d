package wire

import (
	"github.com/varvefs/varve/codec"
	"github.com/varvefs/varve/internal/daemon/checks"
)

// failureFields are the failing health checks in a heartbeat.
func failureFields(c *codec.Codec, list *[]checks.Failure) {
	if !has(c, HealthChecks) {
		return
	}
	codec.List(c, list, maxItems, 3, func(c *codec.Codec, f *checks.Failure) {
		c.Str((*string)(&f.Kind), maxText)
		c.Str(&f.Disk, maxText)
		c.Str(&f.Cause, maxText)
		if has(c, Release7) {
			c.Str((*string)(&f.SSD), maxText)
		}
	})
}
