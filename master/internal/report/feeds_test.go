package report

import (
	"reflect"
	"slices"
	"testing"

	"github.com/varvefs/varve/wire"
)

func TestFeeds(t *testing.T) {
	const now = 1000 * second
	feeds := Feeds([]Recorder{
		{Host: "dead", Path: "/b", Time: now - 500*second},
		{Host: "idle", Path: "/b", Time: now - 300*second, CaughtUp: now - second},
		{Host: "waiting", Path: "/b", Standby: true, Time: now},
		{Host: "slow", Path: "/a", Time: now - 130*second},
		{Host: "full", Path: "/c", Time: now + second, Failure: "no space"},
	}, now)
	want := []wire.FeedStatus{
		{Path: "/a", Recorder: "slow", Lag: 130},
		{Path: "/b", Recorder: "idle", Lag: 1, Standbys: []string{"waiting"}},
		{Path: "/c", Recorder: "full", Failure: "no space"},
	}
	if !reflect.DeepEqual(feeds, want) {
		t.Errorf("got %+v", feeds)
	}
	f := &findings{Input: &Input{Format: utc{}}, status: &wire.Status{Feeds: feeds}}
	f.feeds()
	problems := []string{"The feed /a lacks the changes of the last 2m10s.", "The recorder of the feed /c has failed: no space."}
	if f.finish(); !slices.Equal(f.status.Problems, problems) {
		t.Errorf("got %q", f.status.Problems)
	}
}
