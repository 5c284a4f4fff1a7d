package client

import (
	"cmp"
	"context"
)

// lockName waits for the other change of a name in the directory, if there is one.
func (n *node) lockName(ctx context.Context, name string) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	for !n.dir.names.TryLock(name) {
		if err := n.await(ctx); err != nil {
			return err
		}
	}
	return nil
}

func (n *node) unlockName(name string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.dir.names.Unlock(name)
	n.cond.Broadcast()
}

// lockNames locks both names of a rename, in an order that is the same for all.
func lockNames(ctx context.Context, p *node, name string, q *node, other string) (unlock func(), err error) {
	order := cmp.Or(cmp.Compare(p.ino, q.ino), cmp.Compare(name, other))
	if order > 0 {
		p, name, q, other = q, other, p, name
	}
	if err := p.lockName(ctx, name); err != nil {
		return nil, err
	}
	if order == 0 {
		return func() { p.unlockName(name) }, nil
	}
	if err := q.lockName(ctx, other); err != nil {
		p.unlockName(name)
		return nil, err
	}
	return func() { q.unlockName(other); p.unlockName(name) }, nil
}
