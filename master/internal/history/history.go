// Package history records the time series of the cluster, its chunkservers and their disks: it turns the samples of the
// master's loop into the series of package past, keeps them in a file, and syncs them with the other masters.
//
// The Recorder's goroutine owns the series. The loop only queues a sample each second, so neither the disk nor other
// masters nor long replies hold it up.
package history

import (
	"log/slog"
	"path/filepath"
	"strings"
	"time"

	"github.com/varvefs/varve/internal/daemon/checks"
	"github.com/varvefs/varve/master/past"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// FileName is the name of the file in the master's directory.
const FileName = "history"

const (
	queueLength = 64               // samples that may wait while a minute is put together
	syncEvery   = 20 * time.Second // between two queries to the leader
)

// Config is what a Recorder needs.
type Config struct {
	Dir   string        // the master's
	Bytes int64         // of memory that the series may take
	Every time.Duration // for tests: save and sync this often; 0: as usual
	// Query sends a tool's request to another master and waits for the reply.
	Query  func(addr string, timeout time.Duration, what string, args []byte) ([]byte, error)
	Log    *slog.Logger
	Checks *checks.Set
}

// Recorder keeps the time series. Its methods may be called in any goroutine.
type Recorder struct {
	cfg  Config
	in   chan Sample
	do   chan func() // for its goroutine
	stop chan bool   // whether to save before
	done chan struct{}

	past   *past.Past
	file   file
	saving bool
	saved  time.Time // when that began

	now      time.Time // of the last sample
	leads    bool
	unsynced map[string]struct{} // masters that may have what this one lacks, since it leads
	fetching bool
	fetched  time.Time // when that began
}

// Start starts the recorder's goroutine, which first loads the file.
func Start(cfg Config) *Recorder {
	r := &Recorder{
		cfg: cfg, in: make(chan Sample, queueLength), do: make(chan func()), stop: make(chan bool, 1),
		done: make(chan struct{}), past: past.New(cfg.Bytes), file: file{path: filepath.Join(cfg.Dir, FileName)},
		unsynced: map[string]struct{}{},
	}
	go r.run()
	return r
}

// Add queues a sample. It never blocks: when the queue is full the series get a gap.
func (r *Recorder) Add(s Sample) {
	select {
	case r.in <- s:
	default:
	}
}

// Close stops the recorder; with save the present minute is not lost.
func (r *Recorder) Close(save bool) {
	r.stop <- save
	<-r.done
}

func (r *Recorder) run() {
	defer close(r.done)
	r.now = time.Now()
	if err := r.file.load(r.past, r.now); err != nil {
		r.cfg.Log.Warn("figures of the past are not complete", "err", err)
	}
	for {
		select {
		case m := <-r.in:
			r.record(&m)
		case f := <-r.do:
			f()
		case save := <-r.stop:
			for r.saving {
				(<-r.do)()
			}
			if save {
				r.past.Settle()
				r.reportSave(r.file.save(r.past.Changed, r.past.All, r.past.Size()))
			}
			return
		}
	}
}

// record adds a sample to the series, and does what is due.
func (r *Recorder) record(m *Sample) {
	r.now = m.Now
	ended := false
	if m.Leads {
		ended = r.past.Add(m.Now.UnixNano(), m.things())
		if !r.leads {
			for _, addr := range m.Masters {
				r.unsynced[addr] = struct{}{}
			}
		}
	} else {
		clear(r.unsynced)
	}
	if r.leads && !m.Leads {
		r.past.Stop()
		ended = true
	}
	r.leads = m.Leads
	every := r.cfg.Every
	if every > 0 && m.Now.Sub(r.saved) >= every {
		r.past.Settle()
		ended = true
	}
	if ended {
		r.save()
	}
	if every == 0 {
		every = syncEvery
	}
	if m.Now.Sub(r.fetched) >= every {
		r.fetch(m)
	}
}

// save writes what has changed, beside this goroutine.
func (r *Recorder) save() {
	if r.saving {
		return // the next one has it
	}
	r.saving, r.saved = true, r.now
	write := r.file.prepare(r.past.Changed, r.past.All, r.past.Size())
	go func() {
		err := write()
		r.do <- func() {
			r.saving = false
			r.reportSave(err)
		}
	}()
}

func (r *Recorder) reportSave(err error) {
	r.cfg.Checks.Report(checks.History, err)
	if err != nil {
		r.cfg.Log.Warn("figures of the past are not saved; the next minute tries again", "err", err)
	}
}

// call has the recorder's goroutine run f, and waits for it.
func (r *Recorder) call(f func()) error {
	ran := make(chan struct{})
	select {
	case r.do <- func() { f(); close(ran) }:
		<-ran
		return nil
	case <-r.done:
		return status.Errorf(status.Closed, "the master stops")
	}
}

// spans are the words of wire.HistoryArgs.
var spans = map[string]past.Level{"": past.Seconds, "hour": past.Seconds, "day": past.Minutes,
	"month": past.HalfHours, "years": past.Days}

// Chart answers wire.AskHistory.
func (r *Recorder) Chart(args wire.HistoryArgs) (*wire.History, error) {
	span, ok := spans[strings.ToLower(args.Span)]
	if !ok {
		return nil, status.Errorf(status.Invalid, "a span is hour, day, month or years, not %q", args.Span)
	}
	class, names := subject(args.Of)
	var chart *past.Chart
	if err := r.call(func() {
		for _, name := range names {
			if chart, ok = r.past.Chart(class, name, span, r.now.UnixNano()); ok {
				return
			}
		}
	}); err != nil {
		return nil, err
	}
	if !ok {
		return nil, status.Errorf(status.NotFound, "nothing is known of the past of %q", args.Of)
	}
	out := &wire.History{Of: args.Of, Step: time.Duration(chart.Step).Seconds(), End: chart.End}
	if out.Of == "" {
		out.Of = "cluster"
	}
	for i := range chart.Series {
		s := &chart.Series[i]
		series := wire.Series{Name: s.Name, Unit: s.Unit, Values: make([]*float64, len(s.Values))}
		for k, v := range s.Values {
			if v == v { // else it is no number
				series.Values[k] = &s.Values[k]
			}
		}
		out.Series = append(out.Series, series)
	}
	return out, nil
}

// subject gives what a question is about, by the names that it may have: a disk's path mostly begins with a slash,
// which people leave out behind the one that follows the server.
func subject(of string) (past.Class, []string) {
	server, disk, isDisk := strings.Cut(of, "/")
	switch {
	case of == "" || of == "cluster":
		return past.Cluster, []string{""}
	case isDisk:
		return past.Disk, []string{of, server + "//" + disk}
	}
	return past.Server, []string{of}
}
