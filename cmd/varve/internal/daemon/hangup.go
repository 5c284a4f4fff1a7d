package daemon

import (
	"context"
	"log/slog"
	"os"
	"os/signal"
	"slices"
	"syscall"

	"github.com/varvefs/varve/conf"
)

// OutliveTerminal keeps SIGHUP from killing this process, and SIGPIPE, which comes when the reader of its log has gone.
// They are caught, not ignored: children would inherit that.
func OutliveTerminal() { signal.Notify(make(chan os.Signal, 1), syscall.SIGHUP, syscall.SIGPIPE) }

// OnHangup calls reload on another goroutine for each SIGHUP, until ctx ends.
func OnHangup(ctx context.Context, reload func()) {
	hangups := make(chan os.Signal, 1)
	signal.Notify(hangups, syscall.SIGHUP)
	go func() {
		defer signal.Stop(hangups)
		for {
			select {
			case <-ctx.Done():
				return
			case <-hangups:
				reload()
			}
		}
	}()
}

// WarnOfChanges names the settings of a section that a reload has found changed, but for those that it applies.
func WarnOfChanges(log *slog.Logger, old, now *conf.File, section string, applied ...string) {
	before := old.Settings(section)
	for i, set := range now.Settings(section) {
		if !slices.Contains(applied, set.Key) && set.String() != before[i].String() {
			log.Warn("a changed setting takes effect at the next restart", "setting", section+"."+set.Key)
		}
	}
}
