package master

import (
	"bytes"
	"strings"
	"testing"

	"github.com/VictoriaMetrics/metrics"
	"github.com/varvefs/varve/wire"
)

// figuresOf gives what a status says of servers and mounts; empty: nothing.
func figuresOf(s *wire.Status) (servers []string, mounts int, total uint64) {
	for _, srv := range s.Servers {
		servers = append(servers, srv.State)
	}
	return servers, len(s.Mounts), s.Space.Total
}

// TestStatusOfAStandby: every master tells of the whole cluster; one that does not lead by the
// leader's word, or by the last one's when there is none. Gauges that it cannot know are no zeros.
func TestStatusOfAStandby(t *testing.T) {
	for _, who := range []string{"standby", "leader"} { // is left alone
		t.Run(who, func(t *testing.T) {
			t.Parallel()
			sets := map[uint64]*metrics.Set{}
			c := newTrio(t, func(cfg *Config) {
				cfg.Metrics = metrics.NewSet()
				sets[cfg.ID] = cfg.Metrics
			})
			lead := c.leader()
			other := c.other(lead)
			newChunkd(t, lead, 7)
			newMount(t, lead).keepAlive()
			complete := func(s *wire.Status) bool {
				servers, mounts, total := figuresOf(s)
				return len(servers) == 1 && mounts == 1 && total > 0
			}
			eventually(t, "the leader knows all", func() bool { return complete(lead.Status()) })
			if s := lead.Status().Source; s != nil {
				t.Errorf("the leader has its figures from %+v", s)
			}
			eventually(t, "the standby tells the same", func() bool {
				s := other.Status()
				return complete(s) && s.Source != nil && s.Source.Master == lead.cfg.Name && s.Source.Time == s.Time
			})
			if all := strings.Join(other.Status().Problems, "\n"); strings.Contains(all, "lead") {
				t.Errorf("that a standby does not lead is a problem: %s", all)
			}
			for m, want := range map[*Master]string{lead: "varve_master_chunkservers 1\n", other: "varve_master_chunkservers NaN\n"} {
				eventually(t, want, func() bool {
					var b bytes.Buffer
					sets[m.cfg.ID].WritePrometheus(&b)
					return strings.Contains(b.String(), want)
				})
			}
			alone, lost := other, lead
			if who == "leader" {
				alone, lost = lead, other
			}
			c.kill(lost)
			if err := c.logger.Close(); err != nil {
				t.Fatal(err)
			}
			eventually(t, "it leads no longer", func() bool { return alone.Ready() != nil })
			problem(t, alone, "of chunkservers, chunks and mounts is")
			s := alone.Status()
			if !complete(s) || s.Source == nil || s.Source.Master != lead.cfg.Name || s.Source.Time == 0 || s.Source.Age <= 0 {
				t.Errorf("without a leader it tells %+v, from %+v", s, s.Source)
			}
		})
	}
}

// TestStatusBeforeALeader: a master that has never heard of a leader says that it knows nothing.
func TestStatusBeforeALeader(t *testing.T) {
	t.Parallel()
	c := newTrio(t, nil)
	lead := c.leader()
	c.level()
	other := c.other(lead)
	c.kill(lead)
	c.kill(other)
	if err := c.logger.Close(); err != nil {
		t.Fatal(err)
	}
	c.start(other.cfg.ID)
	m := c.masters[other.cfg.ID]
	problem(t, m, "Nothing is known here")
	if s := m.Status(); s.Source == nil || s.Source.Time != 0 {
		t.Errorf("its figures are from %+v", s.Source)
	}
}
