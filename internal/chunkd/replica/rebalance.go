package replica

import (
	"cmp"
	"slices"

	"github.com/varvefs/varve/chunk"
)

// A chunkserver evens out those of its disks that have the same labels. Each has a level at which all are equally
// full. Data goes only from a disk above its level to one below, and never past the level of either, so that nothing
// moves twice.

// Thresholds of rebalancing, as fractions of a disk's size.
const (
	rebalanceFrom = 0.05 // the gap between the fullest and the emptiest disk at which rebalancing begins
	rebalanceTo   = 0.01 // the gap at which rebalancing ends
	fillMost      = 0.88 // a disk that is fuller takes no chunks from others
)

// DiskUse describes a disk that takes part in rebalancing.
type DiskUse struct {
	ID          uint64
	Labels      string
	Total, Used uint64 // bytes
	Empty       bool   // the operator wants its chunks on the other disks
	Fill        bool   // the operator wants it to take chunks from the other disks
}

// Rebalancer chooses the disks between which chunks move. The zero value has not begun.
type Rebalancer struct {
	begun map[string]bool // by labels: whether rebalancing is in progress
}

// level is a disk with its excess: the bytes above its even share, negative if it has less.
type level struct {
	DiskUse
	excess float64
}

func (l level) share() float64 { return l.excess / float64(l.Total) }
func (l level) room() float64  { return fillMost*float64(l.Total) - float64(l.Used) }

// levels returns the disks that have the given labels, the one with the largest excess for its size first.
func levels(disks []DiskUse, labels string) (list []level) {
	var used, even float64 // the bytes that the disks without Empty or Fill are to share, and their total size
	emptying, filling := false, false
	for _, d := range disks {
		if d.Labels != labels || d.Total == 0 {
			continue
		}
		list = append(list, level{DiskUse: d})
		used += float64(d.Used)
		switch {
		case d.Empty:
			emptying = true
		case d.Fill:
			used, filling = used-max(fillMost*float64(d.Total), float64(d.Used)), true
		default:
			even += float64(d.Total)
		}
	}
	for i := range list {
		switch l := &list[i]; {
		case l.Empty:
			l.excess = float64(l.Used)
		case l.Fill:
			l.excess = min(-l.room(), 0)
		default:
			l.excess = float64(l.Used) - max(used, 0)/even*float64(l.Total)
			if emptying && filling { // chunks of Empty disks should go to the Fill disks
				l.excess = min(l.excess, 0)
			}
		}
	}
	slices.SortStableFunc(list, func(a, b level) int { return cmp.Compare(b.share(), a.share()) })
	return list
}

// budget is how many bytes may go from one disk to another.
func budget(from, to level) uint64 {
	bytes := min(from.excess, -to.excess)
	switch {
	case to.Empty || from.excess <= 0:
		return 0
	case from.Empty: // the last chunks of an Empty disk must go somewhere
		bytes = max(-to.excess, chunk.Size)
	}
	return uint64(max(min(bytes, to.room()), 0))
}

// Budget is how many bytes may still go from one disk to another; 0 if their labels differ or one is not listed.
func Budget(disks []DiskUse, from, to uint64) uint64 {
	i := slices.IndexFunc(disks, func(d DiskUse) bool { return d.ID == from })
	if i < 0 {
		return 0
	}
	list := levels(disks, disks[i].Labels)
	a := slices.IndexFunc(list, func(l level) bool { return l.ID == from })
	b := slices.IndexFunc(list, func(l level) bool { return l.ID == to })
	if a < 0 || b < 0 {
		return 0
	}
	return budget(list[a], list[b])
}

// Next chooses the disks for the next move, among those that gives and takes allow; false: there is nothing to move.
func (r *Rebalancer) Next(disks []DiskUse, gives, takes func(id uint64) bool) (from, to uint64, ok bool) {
	var seen []string
	for _, d := range disks {
		if d.Total == 0 || slices.Contains(seen, d.Labels) {
			continue
		}
		seen = append(seen, d.Labels)
		list := levels(disks, d.Labels)
		begun := r.note(d.Labels, list[0].share()-list[len(list)-1].share())
		for _, a := range list {
			for _, b := range slices.Backward(list) {
				worth := a.Empty || begun && a.share()-b.share() > rebalanceTo
				if worth && budget(a, b) > 0 && gives(a.ID) && takes(b.ID) {
					return a.ID, b.ID, true
				}
			}
		}
	}
	return 0, 0, false
}

// note records the gap between the fullest and the emptiest disk with labels, and reports whether these disks are being
// rebalanced.
func (r *Rebalancer) note(labels string, apart float64) bool {
	switch {
	case apart <= rebalanceTo:
		delete(r.begun, labels)
	case apart >= rebalanceFrom:
		if r.begun == nil {
			r.begun = map[string]bool{}
		}
		r.begun[labels] = true
	}
	return r.begun[labels]
}
