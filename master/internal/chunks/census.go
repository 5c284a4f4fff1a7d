package chunks

import (
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/master/internal/inventory"
	"github.com/varvefs/varve/master/placement"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/wire"
)

// Census counts and describes chunks, chunkservers and disks for the status. The caller owns what it returns.
type Census struct {
	*term
	servers  *Servers
	replicas *Replicas
	disks    *Disks

	converter *Converter
}

// Counting reports whether the chunks of the tree are still being loaded.
func (c *Census) Counting() bool { return c.replicas.counting }

// Loading reports whether those, or what chunkservers reported to this master as a standby, are still being loaded.
// That takes turns of the loop and waits for nothing else.
func (c *Census) Loading() bool { return c.replicas.counting || !c.replicas.warm }

// Recount takes a step towards counts that agree with what is known of the chunkservers, without waiting for a tick.
func (c *Census) Recount() { c.replicas.plan.Background().Sweep() }

// Overcounted reports whether the counts may still have copies of a chunkserver that has gone.
func (c *Census) Overcounted() bool { return c.replicas.plan.Background().Overcounted() }

// Complete reports whether the chunks that count as missing are: the connected chunkservers have reported all their
// copies, and the others had time to connect since this master began to lead.
func (c *Census) Complete() bool {
	if c.Loading() {
		return false
	}
	away := false
	for _, known := range c.servers.expected() {
		s := c.servers.byID[known.ID]
		if s.connected() && !s.reported {
			return false
		}
		away = away || !s.connected()
	}
	return !away || c.host.Now().Sub(c.begun) > c.cfg.RepairDelay
}

// Counts are numbers of chunks. Stripes count among them by what they lack; their parts do not.
type Counts struct {
	UnderGoal   uint64
	OverGoal    uint64
	Endangered  uint64 // of UnderGoal: with one valid copy, or no part to spare
	Missing     uint64 // without a valid copy, or with too few parts
	Replicating uint64
	OnOneHost   uint64 // with several copies, all on one host of several; or with too many parts on one
	Misplaced   wire.MisplacedStatus
	Stripes     wire.StripeStatus
}

// Counts is cheap enough for every second.
func (c *Census) Counts() Counts {
	p, t := c.stats(), c.stripes()
	return Counts{
		UnderGoal: p.UnderGoal + t.Degraded + t.Weak, OverGoal: p.OverGoal, Endangered: p.Endangered + t.Endangered,
		Missing: p.Missing + t.Lost, Replicating: p.Replicating, OnOneHost: c.onOneHost(&t), Misplaced: c.misplaced(),
		Stripes: t,
	}
}

func (c *Census) misplaced() wire.MisplacedStatus {
	m := c.replicas.plan.Layout().Misplaced()
	return wire.MisplacedStatus{Host: m.Host, Apart: m.Apart, Labels: m.Labels}
}

// OpenHosts counts the hosts to which copies can be moved.
func (c *Census) OpenHosts() int { return c.replicas.plan.OpenHosts() }

// onOneHost counts what would be lost with one host if the chunkservers of the changelog are on several, and is else 0.
// The count of stripes may be a tick old: that of their misplaced parts, which is not, bounds it.
func (c *Census) onOneHost(stripes *wire.StripeStatus) uint64 {
	n := c.replicas.plan.OnOneHost() + min(c.replicas.classes.totals.lostWithHost, stripes.Misplaced)
	if n == 0 {
		return 0
	}
	all := c.servers.expected()
	for i := range all {
		if l := c.replicas.locator; l.siteOf(all[i].ID).host != l.siteOf(all[0].ID).host {
			return n
		}
	}
	return 0
}

// allPresent reports whether no chunkserver and no disk is away that a writer may have written to.
func (c *Census) allPresent() bool { return !c.servers.Missing() && c.disks.unsettled() == 0 }

// unwritten reports whether a chunk without valid copies has not been written yet, rather than gone missing.
func (c *Census) unwritten(k *state.ChunkInfo, away absentees) bool {
	return k.Fresh && c.disks.unsettled() == 0 && !away.mayHold(k) && len(c.replicas.holders(k.ID)) == 0
}

// stats is placement's, without the chunks among the missing that were created ahead of their writers: a master that
// begins to lead knows of no copies of them.
func (c *Census) stats() placement.Stats {
	p := c.replicas.plan.Stats()
	if p.Missing == 0 || c.disks.unsettled() > 0 {
		return p
	}
	away := c.servers.absentees()
	if away.unrecorded > 0 {
		return p
	}
	c.host.State().Leases(func(k state.ChunkInfo) bool {
		if k.Fresh && len(c.replicas.Valid(k.ID)) == 0 && c.unwritten(&k, away) {
			p.Missing--
		}
		return p.Missing > 0
	})
	return p
}

// Chunks is the part of the status about chunks.
func (c *Census) Chunks() wire.ChunkStatus {
	p, n := c.replicas.plan.Stats(), c.Counts()
	out := wire.ChunkStatus{
		Total: p.Chunks, Copies: p.Copies, UnderGoal: n.UnderGoal, OverGoal: n.OverGoal, Missing: n.Missing,
		Damaged: p.Damaged, Leased: p.Leased, Replicating: p.Replicating, Deleting: p.Deleting,
		Saved: c.host.State().Aliases(), OnOneHost: n.OnOneHost, Misplaced: n.Misplaced,
	}
	reserved := uint64(len(state.StripesOf(c.host.State()).Reserved())) // to placement they are leased
	out.Leased -= min(out.Leased, reserved)
	if n.Stripes != (wire.StripeStatus{}) {
		out.Stripes = &n.Stripes
	}
	if n.Stripes.Chunks > 0 && !c.Counting() { // placement does not know a chunk that has no overlay
		out.Total = c.host.State().Totals().Chunks
	}
	for _, row := range c.replicas.plan.Matrix() {
		out.Matrix = append(out.Matrix, row[:])
	}
	return out
}

// Servers describes all chunkservers of the changelog, with their disks.
func (c *Census) Servers() []wire.ServerStatus {
	copies, maintained := map[chunk.Server]uint64{}, map[chunk.Server]int64{}
	for _, p := range c.replicas.plan.Servers() {
		copies[p.ID] = p.Copies
	}
	for _, m := range c.host.State().Maintained() {
		maintained[m.ID] = m.Until
	}
	all := c.host.State().Servers()
	list := make([]wire.ServerStatus, len(all))
	for i, known := range all {
		out := &list[i]
		*out = wire.ServerStatus{
			ID: known.ID.String(), Addr: known.Addr, State: "down", Chunks: copies[known.ID],
			Disks: []wire.DiskStatus{},
			Seen:  c.host.Now().Sub(c.begun).Seconds(), // at least, unless it has registered with this leader
		}
		c.replicas.locator.siteOf(known.ID).describe(out)
		out.Until, out.Maintenance = maintained[known.ID]
		if s := c.servers.byID[known.ID]; s != nil {
			c.describe(out, s)
		} else if r, ok := state.AbsenceOf(c.host.State(), known.ID); ok {
			out.Seen = max(out.Seen, c.host.Now().Sub(time.Unix(0, r.Since)).Seconds())
		}
		c.disks.describe(out, known.ID)
	}
	return list
}

// describe fills in what a chunkserver has reported.
func (c *Census) describe(out *wire.ServerStatus, s *server) {
	if s.connected() {
		out.State = "up"
	}
	reg, beat := &s.reg, &s.beat
	out.Addr, out.HTTP, out.Pid, out.Version = s.addr, reg.HTTP, int(reg.Pid), reg.Version
	out.Read, out.Written, out.Reads, out.Writes = beat.ReadBytes, beat.WriteBytes, beat.ReadOps, beat.WriteOps
	out.Errors, out.Queue, out.Seen = beat.Errors, beat.Queue, c.host.Now().Sub(s.seen).Seconds()
	out.Addrs, out.Cache, out.SSD = beat.Addrs, beat.Cache, beat.SSD
	out.Disks = make([]wire.DiskStatus, len(beat.Disks))
	at := time.Duration(c.nanos())
	for i := range beat.Disks {
		d := &beat.Disks[i]
		out.Disks[i] = wire.DiskStatus{
			ID: DiskID(d.ID), Path: d.Path, State: diskState(d, s.connected()), Error: d.Error, Backend: d.Backend,
			Total: d.Total, Used: d.Used, Free: d.Free, Chunks: d.Chunks, Damaged: d.Damaged,
			ScrubPasses: d.Scrub.Passes, ScrubProgress: float64(d.Scrub.Done) / max(1, float64(d.Scrub.All)),
			ScrubFinished: d.Scrub.Finished, ScrubFound: d.Scrub.Found,
			ScrubBehind: time.Duration(d.Scrub.Behind).Seconds(), ReadOnly: d.ReadOnly,
			Amplification: float64(d.Amplification) / 100, Held: d.Held, AwaitsLog: awaitsLog(*d) && s.connected(),
		}
		out.Disks[i].Labels, _ = c.diskLabels(s.id, d)
		s.loads[d.ID].describe(&out.Disks[i], at)
		if !d.Failed {
			out.Total += d.Total
			out.Used += d.Used
			out.Free += d.Free
		}
	}
}

func diskState(d *wire.Disk, connected bool) string {
	switch {
	case d.Failed && !d.Opening:
		return "failed"
	case !connected:
		return wire.DiskOffline
	case d.Opening:
		return wire.DiskOpening
	case d.Slow:
		return "slow"
	case d.Free < chunk.Size:
		return "full"
	}
	return "ok"
}

// missingStep is how many slots one call of MissingFrom looks at: a millisecond or two.
const missingStep = 100_000

// MissingFrom calls found for chunks without a valid copy and then for those whose stripe is lost, from the position at
// on, until found returns false or one turn of the loop has done enough. It returns where to go on; 0: that was the
// end. The chunks have no Paths. The caller has waited for the end of Loading.
func (c *Census) MissingFrom(at uint64, found func(chunk.ID, wire.MissingChunk) bool) (next uint64) {
	plan, away := c.replicas.plan, c.disks.table.Away()
	if at >= lostFrom {
		return c.lostChunksFrom(uint32(at-lostFrom), away, found)
	}
	if plan.Stats().Missing > 0 || c.Overcounted() {
		servers := c.servers.absentees()
		next = plan.MissingFrom(at, missingStep, func(id chunk.ID) bool {
			k, ok := c.host.State().Chunk(id)
			return !ok || c.unwritten(&k, servers) || stripeCensus{c.replicas}.lost(&k.ChunkSlot) ||
				found(id, c.missingChunk(&k, away))
		})
	}
	if t := plan.Stripes().Stats(); next == 0 && (t.Lost > 0 || t.Stripes > 0 && c.Overcounted()) {
		return lostFrom
	}
	return next
}

// missingChunk says why a chunk cannot be read, and which chunkserver or disk that is away may have it.
func (c *Census) missingChunk(info *state.ChunkInfo, away []inventory.Disk) wire.MissingChunk {
	out := wire.MissingChunk{ID: info.ID.String(), Ino: uint64(info.Ino), Index: info.Index, Why: "no-copy"}
	for _, k := range c.replicas.plan.Copies(info.ID) {
		switch {
		case !k.Up && k.State != placement.Stale:
			out.Server = k.Server.String()
		case !k.Up:
		case k.State == placement.Damaged, k.State == placement.Valid: // then it is incomplete
			out.Why = "damaged"
		case k.State == placement.Ahead:
			out.Why = wire.WhyNewer
		case out.Why == "no-copy":
			out.Why = "wrong-version"
		}
	}
	if out.Server == "" {
		out.Server, out.Disk = c.mayHaveAnything(away)
	}
	return out
}

// mayHaveAnything names a chunkserver whose copies this leader does not know yet, or else a disk that is away.
func (c *Census) mayHaveAnything(away []inventory.Disk) (server, disk string) {
	for _, s := range c.servers.expected() {
		if known := c.servers.byID[s.ID]; known == nil || known.connected() && !known.reported {
			return s.ID.String(), ""
		}
	}
	if len(away) > 0 {
		return away[0].Server.String(), away[0].Path
	}
	return "", ""
}
