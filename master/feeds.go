package master

import (
	"github.com/varvefs/varve/master/internal/report"
	"github.com/varvefs/varve/wire"
)

// askFeedReport answers wire.AskFeedReport.
func (l *loop) askFeedReport(q *request, args wire.FeedReport) (*wire.FeedReply, error) {
	if q.s.recorder == nil {
		q.s.recorder = &report.Recorder{Host: q.s.host}
	}
	if q.s.recorder.FeedReport = args; args.Index == l.index {
		q.s.recorder.CaughtUp = l.now.UnixNano()
	}
	return &wire.FeedReply{Index: l.index, Leap: l.st.Leapt()}, nil
}

// observeFeeds describes the feeds whose recorders have a session.
func (l *loop) observeFeeds() []wire.FeedStatus {
	var recorders []report.Recorder
	for _, s := range l.sortedSessions() {
		if r := s.recorder; r != nil && (!r.Standby || s.state == sessionAttached) {
			recorders = append(recorders, *r)
		}
	}
	return report.Feeds(recorders, l.now.UnixNano())
}

// showFeeds has a series for each feed that has a recorder.
func (g *gaugeSet) showFeeds(feeds []wire.FeedStatus) {
	values := map[string]float64{}
	for _, f := range feeds {
		if f.Recorder != "" {
			values[labelled("varve_master_feed_lag_seconds", "path", f.Path)] = f.Lag
		}
	}
	g.replace(values)
}
