package master

import (
	"log/slog"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/master/past"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// historian keeps the figures of the past. Its goroutine owns them: the loop only hands over what it
// knows each second, and the disk, other masters and long answers hold up neither.
type historian struct {
	cfg  Config
	slog *slog.Logger
	in   chan moment
	do   chan func() // for its goroutine
	stop chan bool   // whether to save before
	done chan struct{}

	past   *past.Past
	file   historyFile
	saving bool
	saved  time.Time // when that began

	now      time.Time // of the last moment
	leads    bool
	owed     map[string]struct{} // masters that may have what this one lacks, since it leads
	fetching bool
	fetched  time.Time // when that began
}

// moment is what the loop knows in one second. Nothing in it changes later.
type moment struct {
	now     time.Time
	leads   bool
	masters []string // where the others serve tools; of one that does not lead only the leader
	cluster clusterMoment
	servers []serverMoment // those that are up
	mounts  []*activity    // what each has told of its programs
}

// clusterMoment has what the leader knows of the whole cluster.
type clusterMoment struct {
	complete                   bool // else chunkservers still tell what they have: their sums would look like a loss
	reads, changes             float64
	trash, inodes, chunks      float64
	under, missing, copying    float64
	mounts, chunkservers, busy float64
}

type serverMoment struct {
	id   chunk.Server
	beat wire.Beat
	load *wire.DiskLoad // nil: it has told nothing lately
}

// loadHolds is how long the word of a chunkserver about the work of its disks counts: it comes every ten seconds.
const loadHolds = 15 * time.Second

const (
	historyName   = "history"
	historyQueue  = 64               // moments that may wait while a minute is put together
	historyFollow = 20 * time.Second // between two questions to the leader
)

func newHistorian(cfg Config) *historian {
	h := &historian{
		cfg: cfg, slog: cfg.Log, in: make(chan moment, historyQueue), do: make(chan func()), stop: make(chan bool, 1), done: make(chan struct{}),
		past: past.New(cfg.HistoryBytes), file: historyFile{path: filepath.Join(cfg.Dir, historyName)}, owed: map[string]struct{}{},
	}
	go h.run()
	return h
}

// tell hands over a moment. It never waits: one that nobody takes is missing in the past.
func (h *historian) tell(m moment) {
	select {
	case h.in <- m:
	default:
	}
}

// close ends the historian; with save the present minute is not lost.
func (h *historian) close(save bool) {
	h.stop <- save
	<-h.done
}

func (h *historian) run() {
	defer close(h.done)
	h.now = time.Now()
	if err := h.file.load(h.past, h.now); err != nil {
		h.slog.Warn("figures of the past are not complete", "err", err)
	}
	for {
		select {
		case m := <-h.in:
			h.moment(&m)
		case f := <-h.do:
			f()
		case save := <-h.stop:
			for h.saving {
				(<-h.do)()
			}
			if save {
				h.past.Settle()
				h.reportSave(h.file.save(h.past.Changed, h.past.All, h.past.Size()))
			}
			return
		}
	}
}

// moment takes in what the loop knows, and does what is due.
func (h *historian) moment(m *moment) {
	h.now = m.now
	ended := false
	if m.leads {
		ended = h.past.Add(m.now.UnixNano(), h.things(m))
		if !h.leads {
			for _, addr := range m.masters {
				h.owed[addr] = struct{}{}
			}
		}
	} else {
		clear(h.owed)
	}
	if h.leads && !m.leads {
		h.past.Stop()
		ended = true
	}
	h.leads = m.leads
	every := h.cfg.historyEvery // of tests
	if every > 0 && m.now.Sub(h.saved) >= every {
		h.past.Settle()
		ended = true
	}
	if ended {
		h.save()
	}
	if every == 0 {
		every = historyFollow
	}
	if m.now.Sub(h.fetched) >= every {
		h.fetch(m)
	}
}

// save writes what has changed, beside this goroutine.
func (h *historian) save() {
	if h.saving {
		return // the next one has it
	}
	h.saving, h.saved = true, h.now
	write := h.file.prepare(h.past.Changed, h.past.All, h.past.Size())
	go func() {
		err := write()
		h.do <- func() {
			h.saving = false
			h.reportSave(err)
		}
	}()
}

func (h *historian) reportSave(err error) {
	if err != nil {
		h.slog.Warn("figures of the past are not saved; the next minute tries again", "err", err)
	}
}

// things makes samples of a moment.
func (h *historian) things(m *moment) []past.Thing {
	list := make([]past.Thing, 1, 1+8*len(m.servers))
	var read, written, used, free, total float64
	for i := range m.servers {
		s := &m.servers[i]
		b, id := &s.beat, s.id.String()
		var serverUsed, serverTotal float64
		for k := range b.Disks {
			d := &b.Disks[k]
			values := append([]float64{float64(d.Used), float64(d.Total)}, workOf(s.load, d.ID)...)
			list = append(list, past.Thing{Class: past.Disk, Name: id + "/" + d.Path, Values: values})
			if !d.Failed {
				serverUsed, serverTotal, free = serverUsed+float64(d.Used), serverTotal+float64(d.Total), free+float64(d.Free)
			}
		}
		list = append(list, past.Thing{Class: past.Server, Name: id, Values: []float64{
			float64(b.ReadBytes), float64(b.WriteBytes), float64(b.ReadOps), float64(b.WriteOps), serverUsed, serverTotal, float64(b.Queue), float64(b.Errors),
		}})
		read, written = read+float64(b.ReadBytes), written+float64(b.WriteBytes)
		used, total = used+serverUsed, total+serverTotal
	}
	operations := 0.0
	for _, a := range m.mounts {
		ops, _, _ := a.rates(m.now)
		operations += float64(ops)
	}
	c := &m.cluster
	if !c.complete {
		no := past.Unknown()
		used, free, total, c.under, c.missing, c.copying, c.chunkservers = no, no, no, no, no, no, no
	}
	list[0] = past.Thing{Class: past.Cluster, Values: []float64{
		read, written, c.reads, c.changes, used, free, total, c.trash, c.inodes, c.chunks,
		c.under, c.missing, c.copying, c.mounts, c.chunkservers, c.busy, float64(memory()), operations,
	}}
	return list
}

// workOf gives the rates and latencies of a disk, in the order of package past, where they follow its size; none: they are not known.
func workOf(load *wire.DiskLoad, disk uint64) []float64 {
	if load == nil || load.Nanos == 0 {
		return nil
	}
	i := slices.IndexFunc(load.Disks, func(d wire.DiskCalls) bool { return d.ID == disk })
	if i < 0 {
		return nil
	}
	d, seconds := &load.Disks[i], time.Duration(load.Nanos).Seconds()
	each := func(c *wire.Calls) float64 { // took so long; none: no number
		return time.Duration(c.Nanos).Seconds() / float64(c.Count)
	}
	return []float64{
		float64(d.Reads.Bytes) / seconds, float64(d.Writes.Bytes) / seconds,
		float64(d.Reads.Count) / seconds, float64(d.Writes.Count) / seconds, float64(d.Syncs.Count) / seconds,
		each(&d.Reads), each(&d.Writes), each(&d.Syncs),
	}
}

// ask has the historian's goroutine run f, and waits for it.
func (h *historian) ask(f func()) error {
	ran := make(chan struct{})
	select {
	case h.do <- func() { f(); close(ran) }:
		<-ran
		return nil
	case <-h.done:
		return status.Errorf(status.Closed, "the master stops")
	}
}

// spans are the words of wire.HistoryArgs.
var spans = map[string]past.Level{"": past.Seconds, "hour": past.Seconds, "day": past.Minutes, "month": past.HalfHours, "years": past.Days}

// answer answers wire.AskHistory, in any goroutine.
func (h *historian) answer(args wire.HistoryArgs) (*wire.History, error) {
	span, ok := spans[strings.ToLower(args.Span)]
	if !ok {
		return nil, status.Errorf(status.Invalid, "a span is hour, day, month or years, not %q", args.Span)
	}
	class, names := historyOf(args.Of)
	var chart *past.Chart
	if err := h.ask(func() {
		for _, name := range names {
			if chart, ok = h.past.Chart(class, name, span, h.now.UnixNano()); ok {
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

// historyOf gives what a question is about, by the names that it may have: a disk's path mostly begins with a slash,
// which people leave out behind the one that follows the server.
func historyOf(of string) (past.Class, []string) {
	server, disk, isDisk := strings.Cut(of, "/")
	switch {
	case of == "" || of == "cluster":
		return past.Cluster, []string{""}
	case isDisk:
		return past.Disk, []string{of, server + "//" + disk}
	}
	return past.Server, []string{of}
}

// moment gathers what the historian gets of this second. complete says that all chunkservers have told what they have, or
// had time to.
func (l *loop) moment(f *figures, copying uint64, complete bool) moment {
	m := moment{now: l.now, leads: l.helm.Ready()}
	if !m.leads {
		if addr := l.leaderAddr(); addr != "" {
			m.masters = []string{addr}
		}
		return m
	}
	if l.net != nil {
		for _, b := range l.net.Beats() {
			if b.What == wire.VoterMaster && b.Clients != "" {
				m.masters = append(m.masters, b.Clients)
			}
		}
	}
	m.cluster = clusterMoment{
		complete: complete,
		reads:    float64(l.rates.Reads), changes: float64(l.rates.Changes), trash: f.trashBytes, inodes: f.inodes, chunks: f.chunks,
		under: f.under, missing: f.missing, copying: float64(copying), mounts: f.sessions, chunkservers: f.servers, busy: f.busy,
	}
	for _, s := range l.sessions {
		if s.activity != nil {
			m.mounts = append(m.mounts, s.activity)
		}
	}
	m.servers = make([]serverMoment, 0, len(l.chunks.servers))
	for id, c := range l.chunks.servers {
		if c.conn != nil {
			s := serverMoment{id: id, beat: c.beat}
			if l.now.Sub(c.loaded) < loadHolds {
				s.load = c.load
			}
			m.servers = append(m.servers, s)
		}
	}
	return m
}
