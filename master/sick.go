package master

import (
	"slices"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/internal/health"
	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/master/internal/suspects"
	"github.com/varvefs/varve/master/placement"
	"github.com/varvefs/varve/wire"
)

// mostApart bounds FaultsReply.Apart, so that the answer fits into a small packet.
const mostApart = 48

// sickList is what the leader knows of chunkservers that are sick but not dead, and what follows for placement.
type sickList struct {
	*suspects.Table
	slow   []chunk.Server // have a slow disk
	stuck  []chunk.Server // of those: and no other with room
	avoid  []chunk.Server // get nothing new while others have room
	apart  []chunk.Server // are at an end of a broken path between chunkservers
	starve []chunk.Server // have no descriptors left
}

func newSickList() *sickList { return &sickList{Table: suspects.New()} }

// update brings the lists up to date with the reports and the chunkservers' beats, and tells placement.
func (k *sickList) update(now int64, room *chunkRoom) {
	var slow, stuck []chunk.Server
	for _, s := range room.servers {
		if some, all := s.slowDisks(); some && s.conn != nil {
			if slow = append(slow, s.id); all {
				stuck = append(stuck, s.id)
			}
		}
	}
	slices.Sort(slow)
	slices.Sort(stuck)
	if !k.Judge(now, len(room.servers)) && slices.Equal(slow, k.slow) && slices.Equal(stuck, k.stuck) {
		return
	}
	v := k.Verdict()
	k.slow, k.stuck, k.avoid, k.apart, k.starve = slow, stuck, slices.Concat(v.Avoid, stuck), nil, nil
	h := placement.Health{Avoid: slices.Clone(k.avoid), Ailing: slices.Concat(slow, v.Ailing)}
	for _, p := range v.Single { // a copy there would be of no use to the mount that has just left it
		h.Avoid = append(h.Avoid, p.Server)
	}
	for _, p := range v.Apart {
		h.Apart, k.apart = append(h.Apart, [2]chunk.Server{p.From.Server, p.Server}), append(k.apart, p.From.Server, p.Server)
	}
	slices.Sort(k.apart)
	k.apart = slices.Compact(k.apart)
	for _, f := range v.Starved {
		k.starve = append(k.starve, f.Server)
	}
	room.plan.SetHealth(h)
}

// slowDisks says whether some disk is slow, and whether all are that have room.
func (s *chunkd) slowDisks() (some, all bool) {
	all = true
	for i := range s.beat.Disks {
		if d := &s.beat.Disks[i]; !d.Failed {
			some, all = some || d.Slow, all && (d.Slow || d.Free == 0)
		}
	}
	return some, all
}

// shunned lists the chunkservers that get no new chunk of a session while others have room.
func (r *chunkRoom) shunned(session uint64) []chunk.Server {
	return slices.Concat(r.outOfReach, r.sick.avoid, r.sick.Unusable(suspects.Party{Session: session}))
}

// faults answers wire.Faults, of a mount or a chunkserver.
func (l *loop) faults(q *request, m *wire.Faults) {
	from, room := suspects.Party{Session: sessionID(q.s)}, l.chunks
	if q.s == nil {
		s := l.serverOf(q)
		if s == nil {
			return
		}
		from.Server = s.id
	}
	reply := &wire.FaultsReply{MinCopies: uint8(min(l.cfg.MinCopies, 255)), Apart: room.sick.apart[:min(len(room.sick.apart), mostApart)]}
	known := room.sick.Reported(from)
	list := slices.DeleteFunc(m.List, func(f wire.Fault) bool {
		s := room.servers[f.Server]
		if f.Server == 0 { // a master
			return false
		}
		if s == nil || s.conn == nil {
			reply.Down = append(reply.Down, f.Server)
			return true
		}
		if f.What <= wire.FaultLargeIn && !slices.Contains(known, f.Server) {
			s.reach.next = time.Time{} // the master looks, too: two witnesses tell which end is at fault
		}
		return false
	})
	room.sick.Report(l.nanos(), from, list)
	unfit := slices.Concat(room.shunned(from.Session), room.sick.Reported(from), room.sick.apart)
	for _, s := range room.servers {
		if s.conn != nil && s.told && !slices.Contains(unfit, s.id) && s.space().Free >= chunk.Size {
			reply.Healthy++
		}
	}
	l.reply(q, reply)
}

// answerProbe answers wire.Probe. It needs no session, and not the loop.
func answerProbe(r *link.Request) {
	var m wire.Probe
	err := r.Decode(&m)
	r.Free()
	var echo []byte
	if err == nil {
		echo, err = health.Echo(&m)
	}
	if err != nil {
		r.Fail(err)
		return
	}
	r.Reply(&wire.ProbeReply{}, echo, nil)
}

// reportOwn enters what the master's own probes have found of large packets among the reports.
func (r *chunkRoom) reportOwn(now int64) {
	var list []wire.Fault
	for _, s := range r.sortedServers() {
		if s.conn != nil && s.reach.narrow != 0 {
			list = append(list, wire.Fault{Server: s.id, What: s.reach.narrow})
		}
	}
	r.sick.Report(now, suspects.Party{}, list)
}
