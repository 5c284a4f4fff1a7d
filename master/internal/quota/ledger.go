package quota

import (
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/state"
)

// ledger sums up, for each quota, usage that the tree does not count.
type ledger map[state.QuotaOf]inode.Usage

// charge is one item of a ledger: a use that counts in some quotas.
type charge struct {
	of  []state.QuotaOf
	use inode.Usage
}

// add enters a use in each of the quotas.
func (l ledger) add(quotas []state.Quota, use *inode.Usage) *charge {
	c := &charge{use: *use}
	for i := range quotas {
		of := quotas[i].Of
		c.of = append(c.of, of)
		sum := l[of]
		sum.Add(use)
		l[of] = sum
	}
	return c
}

// release removes a charge, which may be nil.
func (l ledger) release(c *charge) {
	if c == nil {
		return
	}
	for _, of := range c.of {
		sum := l[of]
		if sum.Sub(&c.use); sum == (inode.Usage{}) {
			delete(l, of)
		} else {
			l[of] = sum
		}
	}
}
