package client

import (
	"bytes"
	"context"

	"github.com/varvefs/varve/client/session"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/mount/fileproto"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// GetXattr returns the value of an extended attribute, or status.NoAttr.
func (c *Client) GetXattr(ctx context.Context, ino inode.Ino, name string) ([]byte, error) {
	if len(name) > inode.NameMax {
		return nil, status.NameTooLong
	}
	n := c.table.get(ino)
	defer n.unpin()
	n.mu.Lock()
	if n.attr.MayHaveXattr(name) {
		c.prefetch.readXattr(n)
	}
	value, known := n.xattr(name)
	edits, list := n.xattrs.edits, !known && n.listsXattrs()
	n.mu.Unlock()
	if list {
		_, _ = n.askXattrNames(ctx, edits) // askXattr reports a failure
		n.mu.Lock()
		value, known = n.xattr(name)
		n.mu.Unlock()
	}
	if known {
		if value == nil {
			return nil, status.NoAttr
		}
		return value, nil
	}
	return n.askXattr(ctx, name, edits)
}

// listsXattrs reports whether to ask for the list, which brings the small values and tells what is absent. mu is held.
func (n *node) listsXattrs() bool {
	return n.known && n.can(inode.R) && !n.xattrs.listed && !n.xattrs.partial
}

// askXattr asks the master for a value, and caches it if xattrCache.edits has stayed the same.
func (n *node) askXattr(ctx context.Context, name string, edits uint64) ([]byte, error) {
	if err := n.tell(ctx); err != nil { // it may have been set early
		return nil, err
	}
	var reply wire.BytesReply
	err := n.ask(ctx, &wire.GetXattr{Ino: n.ino, Name: name}, &reply, func(k *session.Call, err error) {
		code := status.CodeOf(err)
		if code != status.OK && code != status.NoAttr {
			return
		}
		n.mu.Lock()
		defer n.mu.Unlock()
		n.grant(k, reply.Rights, 0)
		if !n.can(inode.R) || !n.fresh(k) || !n.known || n.xattrs.edits != edits {
			return
		}
		n.xattrs.store(name, reply.Bytes, code == status.OK)
	})
	if err != nil {
		return nil, err
	}
	return reply.Bytes, nil
}

// SetXattr sets an extended attribute. flags are those of setxattr(2); kill
// clears sgid, as the kernel asks for with an access ACL.
func (c *Client) SetXattr(ctx context.Context, ino inode.Ino, name string, value []byte, flags uint32, kill bool) error {
	switch {
	case c.ReadOnly():
		return status.ReadOnly
	case len(name) > inode.NameMax:
		return status.NameTooLong
	case len(value) > inode.XattrMax:
		return status.AttrTooLarge
	}
	req := &wire.SetXattr{Ino: ino, Name: name, Value: bytes.Clone(value), Flags: flags, Kill: kill}
	return c.changeXattr(ctx, ino, name, req)
}

// RemoveXattr removes an extended attribute.
func (c *Client) RemoveXattr(ctx context.Context, ino inode.Ino, name string) error {
	switch {
	case c.ReadOnly():
		return status.ReadOnly
	case len(name) > inode.NameMax:
		return status.NameTooLong
	}
	return c.changeXattr(ctx, ino, name, &wire.RemoveXattr{Ino: ino, Name: name})
}

func (c *Client) changeXattr(ctx context.Context, ino inode.Ino, name string, req wire.Message) error {
	admitted, err := c.policy.admit(ctx, func() wire.Message { return req })
	if err != nil {
		return err
	}
	defer admitted.end()
	n := c.table.get(ino)
	defer n.unpin()
	if n.frozen() {
		return status.ReadOnly
	}
	if c.xattrEarly(ctx, n, req) {
		c.async.persist(ctx, n)
		return nil
	}
	if err := n.tell(ctx); err != nil {
		return err
	}
	a := n.proto.AttrChange(req, nil)
	take := a.Install
	a.Install = func(k fileproto.Call, err error) {
		n.mu.Lock()
		n.xattrs.invalidate(name)
		n.mu.Unlock()
		take(k, err)
	}
	err = c.proto.Ask(ctx, a)
	n.missing(err)
	return err
}

// ListXattr returns the names of the extended attributes, each ended by a zero byte.
func (c *Client) ListXattr(ctx context.Context, ino inode.Ino) ([]byte, error) {
	n := c.table.get(ino)
	defer n.unpin()
	n.mu.Lock()
	if c.prefetch.readXattr(n); n.known && n.can(inode.R) && n.xattrs.complete(&n.attr) {
		names := n.xattrs.names
		n.mu.Unlock()
		return names, nil
	}
	edits := n.xattrs.edits
	n.mu.Unlock()
	return n.askXattrNames(ctx, edits)
}

// askXattrNames is askXattr for the list of names.
func (n *node) askXattrNames(ctx context.Context, edits uint64) ([]byte, error) {
	if err := n.c.settle(ctx, n); err != nil { // some may have been set early
		return nil, err
	}
	var reply wire.BytesReply
	err := n.ask(ctx, &wire.ListXattr{Ino: n.ino}, &reply, func(k *session.Call, err error) {
		if err != nil {
			return
		}
		n.mu.Lock()
		defer n.mu.Unlock()
		n.grant(k, reply.Rights, 0)
		if !n.known || !n.can(inode.R) || !n.fresh(k) || n.xattrs.edits != edits {
			return
		}
		if n.attr.Flags&inode.HasCaps == 0 { // a write may have taken it, of which the master will hear
			reply.Bytes = inode.HideXattrs(reply.Bytes, func(name string) bool { return name == inode.XattrCaps })
		}
		n.xattrs.storeList(reply.Bytes, reply.Xattrs)
		n.xattrs.chmod(n.attr.Mode) // the master may not have heard of the last one
	})
	if err != nil {
		return nil, err
	}
	return reply.Bytes, nil
}

// xattrEarly carries out a SetXattr or RemoveXattr before the master knows of it. False: it cannot, and
// nothing has happened. That is also how everything goes that is an error: the master finds the words.
func (c *Client) xattrEarly(ctx context.Context, n *node, req wire.Message) bool {
	set, isSet := req.(*wire.SetXattr)
	if !isSet {
		set = &wire.SetXattr{Name: req.(*wire.RemoveXattr).Name}
	}
	ready := c.proto.Host.Ready(isSet)
	if !ready && !n.queuesAsNameless() {
		return false
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.needsW(ctx); !ready && !n.proto.Nameless() || !n.proto.Queueable() || !n.xattrs.complete(&n.attr) {
		return false
	}
	var code status.Code
	has, keep, a := n.xattrs.has(&n.attr, set.Name), false, n.attr
	if isSet {
		keep, code = a.SetXattr(set.Name, set.Value, set.Flags, set.Kill, has, len(n.xattrs.names))
	} else if code = inode.CheckXattr(set.Name); !has && !inode.IsACL(set.Name) {
		code = status.NoAttr
	}
	switch {
	case code != status.OK:
		return false
	case !keep && !has && isSet: // a list that says what the mode can say
		n.set(&wire.SetAttr{Valid: wire.SetMode, Mode: a.Mode})
		return true
	case !keep && !has:
		return true
	case !n.xattrs.fits(&n.attr, inode.XattrSize(len(set.Name), len(set.Value))):
		return false
	}
	n.enqueueSets()
	n.xattrs.edits++
	n.attr.Mode, n.attr.Ctime = a.Mode, max(a.Ctime, c.wallTime())
	if keep {
		n.xattrs.set(&n.attr, set.Name, set.Value)
	} else {
		n.xattrs.remove(&n.attr, set.Name)
	}
	if set.Queued = c.wallTime(); !isSet {
		req.(*wire.RemoveXattr).Queued = set.Queued
	}
	n.proto.Enqueue(req)
	return true
}
