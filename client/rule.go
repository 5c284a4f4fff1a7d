package client

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/security/auth"
	"github.com/varvefs/varve/internal/security/permit"
	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// The client refuses first. An async operation is answered before the master sees it, so what the rule of a credential
// forbids must not get that far: every change is admitted here by the same functions as at the master.
//
// Before a rule changes, the master announces what holds meanwhile (wire.RuleChange). From then on the client goes by
// that, and answers no change of metadata early. It replies when what it admitted before has left its queue. The master
// then revokes W, which brings in the dirty data, logs the new rule and has the session taken up again.

// policy admits changes. For a client with the cluster key that costs two atomic loads.
type policy struct {
	c         *Client
	announced atomic.Pointer[announcement]
	admitted  atomic.Pointer[admission] // counts the changes that begin now
	renewed   chan struct{}             // see RuleRenewed
}

// announcement is a rule that holds until the master names the session's rule again.
type announcement struct{ over, rule *auth.Rule }

// admission counts the changes under way that were admitted between two announcements. It is nil without a credential.
type admission struct{ open atomic.Int64 }

// end ends a change that was admitted.
func (a *admission) end() {
	if a != nil {
		a.open.Add(-1)
	}
}

func (p *policy) init(c *Client) {
	p.c, p.renewed = c, make(chan struct{}, 1)
	p.admitted.Store(new(admission))
}

// rule is the rule that the client goes by, nil without a credential; changing: it is an announced one.
func (p *policy) rule() (rule *auth.Rule, changing bool) {
	if rule = p.c.Rule(); rule == nil {
		return nil, false
	}
	if a := p.announced.Load(); a != nil && a.over == rule {
		return a.rule, true
	}
	return rule, false
}

// Enforced is Client.Rule, or what the client goes by while that is about to change.
func Enforced(c *Client) *auth.Rule {
	rule, _ := c.policy.rule()
	return rule
}

// RuleRenewed has a value when a master has named the client's rule since the last one was taken.
func RuleRenewed(c *Client) <-chan struct{} { return c.policy.renewed }

// set takes the rule that a master names for the session.
func (p *policy) set(r *auth.Rule) {
	p.c.rule.Store(r)
	select {
	case p.renewed <- struct{}{}:
	default:
	}
}

// admit begins a change, or refuses it: the client or its rule is read-only, or no user of the rule could make the
// request that req gives. req is nil for a change of bytes, for which the master grants W or does not.
func (p *policy) admit(ctx context.Context, req func() wire.Message) (*admission, error) {
	if p.c.readOnly.Load() {
		return nil, status.ReadOnly
	}
	if p.c.Rule() == nil {
		return nil, nil
	}
	a := p.admitted.Load()
	for a.open.Add(1); a != p.admitted.Load(); a.open.Add(1) { // an announcement may have missed it
		a.end()
		a = p.admitted.Load()
	}
	if err := p.check(ctx, req); err != nil {
		a.end()
		return nil, err
	}
	return a, nil
}

func (p *policy) check(ctx context.Context, req func() wire.Message) error {
	rule, _ := p.rule()
	if rule.ReadOnly {
		return status.ReadOnly
	}
	if req == nil {
		return permit.Enabled(rule, auth.Write)
	}
	bound, limited := rule.Bound()
	if !limited && rule.Limits == nil {
		return nil
	}
	m := req()
	if open, ok := m.(opening); ok {
		m = open.SetAttr
	} else if err := p.limit(ctx, rule, m); err != nil {
		return err
	}
	if !limited {
		return nil
	}
	if err := Judge(ctx, p.c, bound, func(j *permit.Judge) error { return j.Check(m) }); err != nil {
		return err
	}
	if permit.For(bound, permit.Empty{}).Check(m) != nil {
		return p.c.async.drain(ctx) // the master must know the inodes to agree
	}
	return nil
}

// limit refuses what the limits of an export forbid.
func (p *policy) limit(ctx context.Context, rule *auth.Rule, m wire.Message) error {
	if rule.Limits == nil {
		return nil
	}
	t := &seenTree{c: p.c, ctx: ctx}
	return cmp.Or(permit.Request(rule, m), permit.Enabled(rule, permit.Effects(rule, t, m)), t.err)
}

// enabled refuses operations that change nothing, if the rule disables them.
func (p *policy) enabled(ops auth.Operations) error {
	rule, _ := p.rule()
	return permit.Enabled(rule, ops)
}

// admitMake is admit for a new inode, which gets the mapped owners and the umask of the rule.
func (p *policy) admitMake(ctx context.Context, m *wire.Make) (*admission, error) {
	return p.admit(ctx, func() wire.Message {
		rule, _ := p.rule()
		as, _ := rule.Remap(m.Uid, m.Gid)
		m.Uid, m.Gid, m.Umask = as.Uid, as.Gid, m.Umask|rule.Umask()
		m.Lease = m.Lease && !rule.Disables(auth.Write)
		mapped := *m
		return &mapped
	})
}

// opening needs the permission to set the size of a file, and sets none.
type opening struct{ *wire.SetAttr }

// admitOpen is admit for opening a file to write it, or to truncate it.
func (p *policy) admitOpen(ctx context.Context, ino inode.Ino, truncates bool) (*admission, error) {
	return p.admit(ctx, func() wire.Message {
		set := &wire.SetAttr{Ino: ino, Valid: wire.SetSize}
		if truncates {
			return set
		}
		return opening{set}
	})
}

// serve takes a wire.RuleChange.
func (p *policy) serve(r *link.Request) {
	var m wire.RuleChange
	err := r.Decode(&m)
	r.Free()
	if err == nil && !m.Pending { // the rule stays as it is
		p.announced.Store(nil)
		r.Reply(&wire.Empty{}, nil, nil)
		return
	}
	next := &announcement{over: p.c.Rule(), rule: &m.Rule}
	if err == nil && !p.c.spawn(func() {
		if err := p.change(next); err != nil {
			r.Fail(err)
			return
		}
		r.Reply(&wire.Empty{}, nil, nil)
	}) {
		err = status.Errorf(status.Closed, "the client is closed")
	}
	if err != nil {
		r.Fail(err)
	}
}

// change goes by an announced rule, and returns when the master has all changes of metadata that were admitted before,
// and would get all dirty data by revoking W. That of a mount which was cut off waits for W first.
func (p *policy) change(next *announcement) error {
	c := p.c
	if next.rule.ReadOnly && !c.ReadOnly() {
		c.log.Warn("the mount refuses changes and writes out: its credential is about to expire or to change")
	} else {
		c.log.Info("the rule of the credential is about to change")
	}
	if next.rule.ReadOnly {
		p.writeMapped()
	}
	if next.over == c.Rule() { // else the connection has ended, and the announcement with it
		p.announced.Store(next)
	}
	for before := p.admitted.Swap(new(admission)); before.open.Load() > 0 || p.stranded(); {
		if !c.sleep(c.ctx, time.Millisecond) {
			return status.Errorf(status.Closed, "the client is closed")
		}
	}
	return c.async.drain(c.ctx)
}

// stranded says whether a file has dirty data without W.
func (p *policy) stranded() bool {
	p.c.taskMu.Lock()
	nodes := slices.Collect(maps.Keys(p.c.tasks))
	p.c.taskMu.Unlock()
	return slices.ContainsFunc(nodes, func(n *node) bool {
		n.mu.Lock()
		defer n.mu.Unlock()
		return n.data != nil && n.data.Stranded()
	})
}

// writeMapped has the kernel write the pages that programs have changed through mappings, while that is still allowed.
func (p *policy) writeMapped() {
	t := p.c.notifier()
	for _, n := range p.c.table.all() {
		n.mu.Lock()
		open := n.life.Opens() > 0 && n.data != nil
		n.mu.Unlock()
		if open && t != nil {
			t.Data(n.ino)
		}
		n.unpin()
	}
}

// Judge calls check with a judge for an actor in the file system as a client sees it. It returns what check
// returns, or why an inode could not be read.
func Judge(ctx context.Context, c *Client, who auth.Actor, check func(*permit.Judge) error) error {
	t := &seenTree{c: c, ctx: ctx}
	err := check(permit.For(who, t))
	if t.err != nil {
		return t.err
	}
	return err
}

// seenTree is a client as a permit.Tree.
type seenTree struct {
	c   *Client
	ctx context.Context
	err error
}

// Permissions is permit.Tree's.
func (t *seenTree) Permissions(ino inode.Ino) (inode.Attr, inode.ACL, bool) {
	n, err := t.c.GetAttr(t.ctx, ino)
	var list inode.ACL
	if err == nil && n.Attr.Flags&inode.HasACL != 0 {
		var text []byte
		if text, err = t.c.GetXattr(t.ctx, ino, inode.XattrAccess); err == nil {
			list, err = inode.ParseACL(text)
		} else if status.CodeOf(err) == status.NoAttr { // it has a default list only
			err = nil
		}
	}
	if err != nil {
		t.err = err
	}
	return n.Attr, list, err == nil
}

// Lookup is permit.Tree's.
func (t *seenTree) Lookup(dir inode.Ino, name string) (inode.Ino, bool) {
	n, err := t.c.Lookup(t.ctx, dir, name)
	if err != nil && status.CodeOf(err) != status.NotFound {
		t.err = err
	}
	return n.Attr.Ino, err == nil
}
