package report

import (
	"fmt"
	"slices"
	"strings"

	"github.com/varvefs/varve/wire"
)

// Recorder is what the leader knows of a session that writes a feed of changes, or stands by.
type Recorder struct {
	wire.FeedReport
	Host     string
	CaughtUp int64 // when it last reported the end of the changelog
}

// Feeds sums recorders up by their feeds. Of several that have had a feed, the one that has come furthest counts.
func Feeds(recorders []Recorder, now int64) (feeds []wire.FeedStatus) {
	for _, r := range recorders {
		i, found := slices.BinarySearchFunc(feeds, r.Path, func(f wire.FeedStatus, path string) int {
			return strings.Compare(f.Path, path)
		})
		if !found {
			feeds = slices.Insert(feeds, i, wire.FeedStatus{Path: r.Path, Of: r.Of})
		}
		switch f, lag := &feeds[i], seconds(max(0, now-max(r.Time, r.CaughtUp))); {
		case r.Standby:
			f.Standbys = append(f.Standbys, r.Host)
		case f.Recorder == "" || lag <= f.Lag:
			f.Recorder, f.Lag, f.Failure = r.Host, lag, r.Failure
		}
	}
	return feeds
}

// lateFeed is the lag in seconds that is worth a warning. A standby gets the lock of a dead recorder after a minute.
const lateFeed = 120

func (f *findings) feeds() {
	for _, feed := range f.status.Feeds {
		p := wire.Problem{
			Kind: "feed-late", Level: wire.LevelWarning,
			Remedy: fmt.Sprintf("See the log of varve-changes on %s, and whether the voter there runs. Nothing is lost "+
				"while that voter keeps the changelog.", feed.Recorder),
		}
		switch {
		case feed.Failure != "":
			p.Text = fmt.Sprintf("The recorder of the feed %s has failed: %s.", feed.Path, feed.Failure)
		case feed.Lag >= lateFeed:
			p.Text = fmt.Sprintf("The feed %s lacks the changes of the last %s.", feed.Path, f.Format.Duration(int64(feed.Lag)*second))
		default:
			continue
		}
		f.add(p)
	}
}
