package ssdcache

import (
	"slices"
	"time"
)

// A block is admitted at its second read, so a scan writes nothing. The ghost table remembers first reads, for about as
// many blocks as the ring has. Eviction is FIFO with reinsertion: a block that is read shortly before its eviction is
// appended again. Reinsertion needs no read of the SSD beyond the client's.

// cause is why a block may be written.
type cause uint8

const (
	offered cause = iota // the block was read from a hard disk
	reused               // the block was read from one of the caches
)

// ghostBucket has the hashes of blocks that were offered, the newest first.
type ghostBucket [32]uint16

// policy decides which blocks are written. The write budget is a token bucket that holds a day's bytes.
type policy struct {
	ghosts []ghostBucket

	daily, tokens float64 // bytes
	reserve       float64 // tokens that only reinsertions get: hot blocks must outlast the new ones that push them
	refilled      time.Time

	// Each new block earns one reinsertion. Without that bound, a set that fills the ring would rotate through it forever.
	credit, mostCredit int
}

func newPolicy(slots int, daily int64, now time.Time) policy {
	return policy{
		ghosts: make([]ghostBucket, slots/len(ghostBucket{})), mostCredit: slots / 2,
		daily: float64(daily), tokens: float64(daily), reserve: float64(daily) / 8, refilled: now,
	}
}

// seen records that a block was offered, and reports whether it was offered before.
func (p *policy) seen(k key) bool {
	bucket, hash := &p.ghosts[uint32(k>>32)%uint32(len(p.ghosts))], max(uint16(k), 1)
	if slices.Contains(bucket[:], hash) {
		return true
	}
	copy(bucket[1:], bucket[:])
	bucket[0] = hash
	return false
}

// affords reports whether a new block, or a reinsertion, is within the budget.
func (p *policy) affords(reinsertion bool, now time.Time) bool {
	p.tokens, p.refilled = min(p.tokens+p.daily*now.Sub(p.refilled).Hours()/24, p.daily), now
	if reinsertion {
		return p.credit > 0 && p.tokens >= BlockSize
	}
	return p.tokens >= p.reserve+BlockSize
}

// spend charges a block that the policy affords.
func (p *policy) spend(reinsertion bool) {
	if p.tokens -= BlockSize; reinsertion {
		p.credit--
	} else {
		p.credit = min(p.credit+1, p.mostCredit)
	}
}
