package master

import (
	"github.com/varvefs/varve/master/internal/history"
	"github.com/varvefs/varve/wire"
)

// askPast answers wire.AskPast, whether this master leads or not.
func (l *loop) askPast(q *request, text []byte) {
	var args history.SyncArgs
	if err := decodeArgs(text, &args); err != nil {
		l.refuse(q, err)
		return
	}
	h := l.history
	l.answerLater(q, func() (any, error) { return h.Sync(args) })
}

// sample collects what the history records of this second.
func (l *loop) sample(f *figures, copying uint64, complete bool) history.Sample {
	m := history.Sample{Now: l.now, Leads: l.helm.Ready()}
	if !m.Leads {
		if addr := l.leaderAddr(); addr != "" {
			m.Masters = []string{addr}
		}
		return m
	}
	if l.net != nil {
		for _, b := range l.net.Beats() {
			if b.What == wire.VoterMaster && b.Clients != "" {
				m.Masters = append(m.Masters, b.Clients)
			}
		}
	}
	m.Cluster = history.Cluster{
		Complete: complete, Memory: float64(memory()),
		Reads: float64(l.load.Rates().Reads), Changes: float64(l.load.Rates().Changes), Trash: f.trashBytes, Inodes: f.inodes, Chunks: f.chunks,
		Under: f.under, Missing: f.missing, Copying: float64(copying), Mounts: f.sessions, Chunkservers: f.servers, Busy: f.busy,
	}
	for _, s := range l.sessions {
		ops, _, _ := s.activity.Rates(l.now)
		m.Cluster.Operations += float64(ops)
	}
	m.Servers = make([]history.Server, 0, l.chunks.Servers.Len())
	for c := range l.chunks.Servers.All() {
		if c.Connected {
			s := history.Server{ID: c.ID, Beat: c.Beat}
			if l.now.Sub(c.LoadAt) < history.LoadValid {
				s.Load = c.Load
			}
			m.Servers = append(m.Servers, s)
		}
	}
	return m
}
