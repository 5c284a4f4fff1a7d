package sim

import (
	"slices"
	"strings"

	"github.com/varvefs/varve/master/journal"
	"github.com/varvefs/varve/master/voters"
)

// Faults that cost a voter, and the operator who changes the membership, one voter at a time.

// beginChange tells whether each host knows all as voters, and if so, keeps other changes from beginning.
func (w *world) beginChange() bool {
	for _, h := range w.hosts {
		if w.changing || h.proc == nil {
			return false
		}
		list := h.proc.log.Members().List
		if len(list) != len(w.hosts) || slices.ContainsFunc(list, func(k journal.Member) bool { return k.Learner || w.voter(k.ID) == nil }) {
			return false
		}
	}
	w.changing = true
	return true
}

// wipe loses a host's disk. It comes back with an empty directory under its old
// number, which must harm nobody, and then an operator replaces it by a new voter.
func (w *world) wipe(h *host) {
	if w.mode != journal.SyncFsync || !w.beginChange() {
		return
	}
	w.stats.Wiped++
	w.Notef("%v: the disk is replaced by an empty one", h)
	h.powerCut()
	h.newDisk()
	h.boot()
	w.After(w.Between(300*ms, 1500*ms), func() { w.replace(h) })
}

// loseFiles removes files of a voter. The operator replaces it unless it can do without them.
func (w *world) loseFiles(h *host) {
	if w.mode != journal.SyncFsync || !w.beginChange() {
		return
	}
	founder := h.proc.log.Self()
	h.powerCut()
	names, _ := h.disk.List()
	logs := slices.DeleteFunc(slices.Clone(names), func(n string) bool { return !strings.HasSuffix(n, ".wal") })
	lost := [][]string{
		{names[w.Rng.IntN(len(names))]},
		{logs[w.Rng.IntN(len(logs))]},
		logs[len(logs)-1:],
		logs[w.Rng.IntN(len(logs)):],
		slices.Concat(logs, []string{"newest"}),
		slices.Concat(logs, []string{"newest", "members"}),
	}[w.Rng.IntN(6)]
	w.stats.Damaged++
	w.Notef("%v loses %v", h, lost)
	for _, name := range lost {
		if err := h.disk.Remove(name); err != nil {
			w.Failf("%v: %v", h, err)
		}
	}
	_ = h.disk.Sync()
	h.damaged = true
	if h.boot(); h.proc != nil && h.proc.log.Self() == founder {
		h.damaged, w.changing = false, false
		return
	}
	w.stats.Refused++
	w.After(w.Between(300*ms, 1500*ms), func() { w.replace(h) })
}

// mayRefuse tells whether an error is a right reason for a voter not to start.
func (h *host) mayRefuse(err error) bool {
	return h.damaged && strings.Contains(err.Error(), "varve master remove") ||
		h.removed == h.id && strings.Contains(err.Error(), "was it removed")
}

// replace removes the voter of a host, and adds a new one there.
func (w *world) replace(h *host) {
	w.remove(h, func() {
		w.newID++
		w.Notef("%v is replaced by voter %d", h, w.newID)
		h.powerCut()
		h.id, h.damaged = w.newID, false
		h.newDisk()
		h.boot()
		w.add(h)
	})
}

// resize adds a host, or takes h away. Another one is often cut off for so long that it learns of that with an image.
func (w *world) resize(h *host) {
	masters := len(w.masters())
	grow := len(w.hosts) == 3 || len(w.hosts) == 4 && w.One(3)
	if !grow && h.master && masters == 2 || !w.beginChange() {
		return
	}
	if w.One(2) {
		w.net.away = w.hosts[w.Rng.IntN(len(w.hosts))]
		w.Notef("%v is away", w.net.away)
		w.After(w.Between(1000*ms, 4000*ms), func() { w.net.away = nil })
	}
	if grow {
		h = newHost(w, int(w.newID), w.One(2))
		w.newID, w.hosts = h.id, append(w.hosts, h)
		h.boot()
		w.add(h)
		return
	}
	w.remove(h, func() {
		h.powerCut()
		h.retired, w.changing = true, false
		w.hosts = slices.DeleteFunc(w.hosts, func(o *host) bool { return o == h })
	})
}

// withLeader repeats a step on the master that serves, until that reports that it is done.
func (w *world) withLeader(step func(*process) (done bool)) {
	for _, h := range w.hosts {
		if p := h.proc; p != nil && p.helm.Ready() && p.stopped <= w.Now && p.log.Leased() {
			if step(p) {
				return
			}
			p.wakeDriver()
		}
	}
	w.After(60*ms, func() { w.withLeader(step) })
}

// remove is 'varve master remove'.
func (w *world) remove(h *host, then func()) {
	h.removed = h.id
	w.withLeader(func(p *process) bool {
		m := p.log.Members()
		_, member := m.Find(h.id)
		switch {
		case !member:
			w.stats.Removed++
			then()
		case p.h == h:
			w.order(h)
		default:
			p.log.Change(journal.Member{ID: h.id}, true, nil)
		}
		return !member
	})
}

// add is 'varve master add'. The change is over when the new voter votes.
func (w *world) add(h *host) {
	w.withLeader(func(p *process) bool {
		m, b := p.log.Members(), p.beats[h.id]
		k, member := m.Find(h.id)
		switch {
		case member && !k.Learner:
			w.stats.Added++
			w.Notef("%v votes", h)
			w.changing = false
			return true
		case !member && b.Founder != 0 && !voters.Foreign(m, &b.VoterBeat):
			p.log.Change(journal.Member{ID: h.id, Addr: "anew", Learner: true, Founder: b.Founder}, false, nil)
		}
		return false
	})
}
