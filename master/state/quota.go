package state

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/varvefs/varve/codec"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
)

// A quota limits what may lie below a directory, or belong to a user or group. The state keeps the limits, and since
// when a soft one is passed; it never refuses anything because of them: a mount may have answered its program already.
// To refuse in time is for the loop of package master, which knows what mounts have accepted.

// QuotaKind says what a quota is for.
type QuotaKind uint8

// What quotas are for. The numbers are on disk: append only.
const (
	DirQuota QuotaKind = iota + 1
	UserQuota
	GroupQuota
)

var quotaKinds = [...]string{"none", "dir", "user", "group"}

func (k QuotaKind) String() string {
	if int(k) < len(quotaKinds) {
		return quotaKinds[k]
	}
	return fmt.Sprintf("kind(%d)", uint8(k))
}

// QuotaOf names a quota.
type QuotaOf struct {
	Kind QuotaKind
	ID   uint64 // inode.Ino, or the number of the user or group
}

func (o QuotaOf) String() string { return fmt.Sprintf("%s:%d", o.Kind, o.ID) }

func (o QuotaOf) compare(p QuotaOf) int {
	return cmp.Or(cmp.Compare(o.Kind, p.Kind), cmp.Compare(o.ID, p.ID))
}

// Quota is one set of limits.
type Quota struct {
	Of     QuotaOf
	Limits uint8 // SoftLimit and HardLimit of what there is a limit for
	Soft   inode.Usage
	Hard   inode.Usage
	Grace  uint32                  // seconds for which a soft limit may be passed; 0: DefaultGrace
	Passed [inode.UsageKinds]int64 // when the use rose above the soft limit, ns since 1970; 0: it is not above
}

// DefaultGrace is a week, in seconds.
const DefaultGrace = 7 * 24 * 3600

// SoftLimit is the bit of Quota.Limits for a soft limit of inode.UsedInodes ..., HardLimit that for a hard one.
func SoftLimit(what int) uint8 { return 1 << what }

// HardLimit: see SoftLimit.
func HardLimit(what int) uint8 { return 1 << (what + inode.UsageKinds) }

// GraceTime is how long a soft limit may be passed, in nanoseconds.
func (q *Quota) GraceTime() int64 {
	return int64(cmp.Or(q.Grace, DefaultGrace)) * 1e9
}

// Most is the most that may be in use at a time; false: there is no limit. A soft limit counts when its grace time is over.
func (q *Quota) Most(what int, now int64) (most uint64, limited bool) {
	if q.Limits&HardLimit(what) != 0 {
		most, limited = q.Hard[what], true
	}
	if q.Limits&SoftLimit(what) != 0 && q.Passed[what] != 0 && now-q.Passed[what] >= q.GraceTime() && (!limited || q.Soft[what] < most) {
		most, limited = q.Soft[what], true
	}
	return most, limited
}

// above says which soft limits a use is above, as bits of SoftLimit.
func (q *Quota) above(used *inode.Usage) (bits uint8) {
	for what := range used {
		if q.Limits&SoftLimit(what) != 0 && used[what] > q.Soft[what] {
			bits |= SoftLimit(what)
		}
	}
	return bits
}

// Fields encodes and decodes.
func (q *Quota) Fields(c *codec.Codec) {
	c.U8((*uint8)(&q.Of.Kind))
	c.U64(&q.Of.ID)
	c.U8(&q.Limits)
	for i := range inode.UsageKinds {
		c.U64(&q.Soft[i])
		c.U64(&q.Hard[i])
		c.I64(&q.Passed[i])
	}
	c.U32(&q.Grace)
}

// quotas is all that the state has about them.
type quotas struct {
	list     []Quota             // in the order of Of
	dirs     map[uint32]struct{} // slots of the directories among them
	personal int                 // how many are for users and groups
	owners   owners
}

// find tells where a quota is or belongs.
func (b *quotas) find(of QuotaOf) (int, bool) {
	return slices.BinarySearchFunc(b.list, of, func(q Quota, of QuotaOf) int { return q.Of.compare(of) })
}

// index notes which slots have a quota.
func (b *quotas) index() {
	b.dirs, b.personal = map[uint32]struct{}{}, 0
	for i := range b.list {
		if of := b.list[i].Of; of.Kind == DirQuota {
			b.dirs[uint32(of.ID)] = struct{}{}
		} else {
			b.personal++
		}
	}
}

// drop forgets a quota, if there is one.
func (b *quotas) drop(of QuotaOf) {
	if i, ok := b.find(of); ok {
		b.list = slices.Delete(b.list, i, i+1)
		b.index()
	}
}

// SetQuota sets all the limits of a directory, user or group; without any limit there is no quota any more. Grace
// times that are running go on. Result: Ino, of a directory.
type SetQuota struct {
	Of     QuotaOf
	Limits uint8
	Soft   inode.Usage
	Hard   inode.Usage
	Grace  uint32
}

// Op codes from 50 to 59 are for quotas.
const (
	OpSetQuota OpCode = iota + 50
	OpQuotaPassed
)

// Code is OpSetQuota.
func (*SetQuota) Code() OpCode { return OpSetQuota }

// Fields encodes and decodes.
func (o *SetQuota) Fields(c *codec.Codec) {
	c.U8((*uint8)(&o.Of.Kind))
	c.U64(&o.Of.ID)
	c.U8(&o.Limits)
	for i := range inode.UsageKinds {
		c.U64(&o.Soft[i])
		c.U64(&o.Hard[i])
	}
	c.U32(&o.Grace)
}

func (o *SetQuota) String() string {
	return fmt.Sprintf("QUOTA(%s,0x%02x,%s,%s,%d)", o.Of, o.Limits, list(o.Soft[:]), list(o.Hard[:]), o.Grace)
}

func (o *SetQuota) apply(s *State, _ *Entry, r *Result) {
	switch o.Of.Kind {
	case DirQuota:
		slot, isDir := s.dirOf(inode.Ino(o.Of.ID))
		if slot == 0 {
			r.Code = status.NotFound
			return
		}
		if !isDir {
			r.Code = status.NotDir
			return
		}
		r.Ino = inode.Ino(o.Of.ID)
	case UserQuota, GroupQuota:
		if o.Of.ID > 1<<32-1 {
			r.Code = status.Invalid
			return
		}
	default:
		r.Code = status.Invalid
		return
	}
	b := &s.quotas
	if o.Limits == 0 {
		b.drop(o.Of)
		return
	}
	i, ok := b.find(o.Of)
	if !ok {
		b.list = slices.Insert(b.list, i, Quota{Of: o.Of})
		b.index()
	}
	q := &b.list[i]
	q.Limits, q.Soft, q.Hard, q.Grace = o.Limits, o.Soft, o.Hard, o.Grace
	for what := range q.Passed {
		if q.Limits&SoftLimit(what) == 0 {
			q.Passed[what] = 0
		}
	}
}

// QuotaPassed notes that uses have risen above soft limits, or are no longer above them. Quotas that no longer exist are
// passed over.
type QuotaPassed struct{ List []PassedLimits }

// PassedLimits says which soft limits of a quota are passed, as bits of SoftLimit.
type PassedLimits struct {
	Of   QuotaOf
	Soft uint8
}

// Code is OpQuotaPassed.
func (*QuotaPassed) Code() OpCode { return OpQuotaPassed }

// Fields encodes and decodes.
func (o *QuotaPassed) Fields(c *codec.Codec) {
	codec.List(c, &o.List, maxItems, 10, func(c *codec.Codec, p *PassedLimits) {
		c.U8((*uint8)(&p.Of.Kind))
		c.U64(&p.Of.ID)
		c.U8(&p.Soft)
	})
}

func (o *QuotaPassed) String() string { return fmt.Sprintf("QUOTAPASSED(%s)", list(o.List)) }

func (p PassedLimits) String() string { return fmt.Sprintf("%s:0x%x", p.Of, p.Soft) }

func (o *QuotaPassed) apply(s *State, e *Entry, _ *Result) {
	for _, p := range o.List {
		i, ok := s.quotas.find(p.Of)
		if !ok {
			continue
		}
		q := &s.quotas.list[i]
		for what := range q.Passed {
			switch on := p.Soft&q.Limits&SoftLimit(what) != 0; {
			case !on:
				q.Passed[what] = 0
			case q.Passed[what] == 0:
				q.Passed[what] = max(e.Time, 1)
			}
		}
	}
}

// dropQuota forgets the quota of a directory that is no more.
func (s *State) dropQuota(slot uint32) {
	if _, ok := s.quotas.dirs[slot]; ok {
		SnapsOf(s).keepQuota(slot)
		s.quotas.drop(QuotaOf{DirQuota, uint64(s.inodes.at(slot).number(slot))})
	}
}

// limited says whether a quota may count what is written to an inode, or made in it.
func (s *State) limited(slot uint32) bool {
	b := &s.quotas
	if len(b.list) == 0 {
		return false
	}
	n := s.inodes.at(slot)
	isDir := n.kind() == inode.Dir
	if b.personal > 0 {
		t := s.traitsOf(n)
		if isDir || b.has(QuotaOf{UserQuota, uint64(t.uid)}) || b.has(QuotaOf{GroupQuota, uint64(t.gid)}) {
			return true
		}
	}
	if !isDir {
		slot = s.above(slot)
	}
	return s.nearest(slot) != 0
}

func (b *quotas) has(of QuotaOf) bool {
	_, ok := b.find(of)
	return ok
}

// nearest is the first directory with a quota from one upwards; 0: none.
func (s *State) nearest(dir uint32) uint32 {
	if len(s.quotas.dirs) == 0 {
		return 0
	}
	for ; dir != 0; dir = s.above(dir) {
		if _, ok := s.quotas.dirs[dir]; ok {
			return dir
		}
	}
	return 0
}

// Quotas lists all quotas, those of directories first.
func (s *State) Quotas() []Quota { return slices.Clone(s.quotas.list) }

// Quota finds one.
func (s *State) Quota(of QuotaOf) (Quota, bool) {
	if i, ok := s.quotas.find(of); ok {
		return s.quotas.list[i], true
	}
	return Quota{Of: of}, false
}

// HasQuotas says whether there are any.
func (s *State) HasQuotas() bool { return len(s.quotas.list) > 0 }

// Used is what a quota counts, also one that does not exist.
func (s *State) Used(of QuotaOf) inode.Usage { return s.used(of) }

// QuotasFor appends the quotas that count what an owner has in a directory: those of the directory and all above it, the
// nearest first, then those of user and group.
func (s *State) QuotasFor(to []Quota, dir inode.Ino, uid, gid uint32) []Quota {
	b := &s.quotas
	if len(b.list) == 0 {
		return to
	}
	for slot := s.nearest(s.slotOf(dir)); slot != 0; slot = s.nearest(s.above(slot)) {
		i, _ := b.find(QuotaOf{DirQuota, uint64(s.inodes.at(slot).number(slot))})
		to = append(to, b.list[i])
	}
	for _, of := range [...]QuotaOf{{UserQuota, uint64(uid)}, {GroupQuota, uint64(gid)}} {
		if i, ok := b.find(of); ok {
			to = append(to, b.list[i])
		}
	}
	return to
}

// UseOf is what an inode uses, with all that is below it.
func (s *State) UseOf(ino inode.Ino) inode.Usage {
	slot := s.slotOf(ino)
	if slot == 0 {
		return inode.Usage{}
	}
	w := s.weigh(slot)
	use := w.use(s.classes.price(s.inodes.at(slot).goal))
	if w.dirs > 0 {
		below := s.usedBelow(slot)
		use.Add(&below)
	}
	return use
}

// PassedSoft says for which of the quotas, from the n-th on and max of them, other soft limits are passed than the state has
// noted, and where to go on; 0: that was the end.
func (s *State) PassedSoft(n, max int) (op QuotaPassed, next int) {
	b := &s.quotas
	for ; n < len(b.list) && max > 0; n, max = n+1, max-1 {
		q := &b.list[n]
		var noted uint8
		for what, since := range q.Passed {
			if since != 0 {
				noted |= SoftLimit(what)
			}
		}
		if noted == 0 && q.Limits&(HardLimit(0)-1) == 0 {
			continue // it has no soft limits
		}
		used := s.used(q.Of)
		if above := q.above(&used); above != noted {
			op.List = append(op.List, PassedLimits{q.Of, above})
		}
	}
	if n >= len(b.list) {
		n = 0
	}
	return op, n
}

// Below says whether an inode is a directory or somewhere below it, by the name that counts.
func (s *State) Below(ino, dir inode.Ino) bool {
	slot, top := s.slotOf(ino), s.slotOf(dir)
	return slot != 0 && top != 0 && s.below(slot, top)
}

// Compare orders quotas as Quotas lists them.
func (o QuotaOf) Compare(p QuotaOf) int { return o.compare(p) }
