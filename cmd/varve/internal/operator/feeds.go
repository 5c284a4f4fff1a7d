package operator

import (
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/varvefs/varve/cmd/varve/internal/output"
	"github.com/varvefs/varve/wire"
)

// printFeeds shows the feeds of changes.
func printFeeds(out io.Writer, feeds []wire.FeedStatus) {
	for _, f := range feeds {
		text := "no recorder"
		if f.Recorder != "" {
			text = fmt.Sprintf("lag %v, recorder on %s", time.Duration(f.Lag)*time.Second, f.Recorder)
		}
		if len(f.Standbys) > 0 {
			text += ", standby on " + strings.Join(f.Standbys, " and ")
		}
		fmt.Fprintf(out, "feed    %s of %s: %s\n", output.Printable(f.Path), output.Printable(f.Of), output.Escape(text))
	}
}
