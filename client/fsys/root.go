package fsys

import (
	"context"
	"errors"
	"slices"
	"syscall"

	"github.com/varvefs/varve/client"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/security/access"
	"github.com/varvefs/varve/status"
)

// Root is a directory tree as one user may use it. It stays with its directory when that is moved. Roots are cheap,
// share the session and the caches of their client, and need not be closed.
type Root struct {
	client     *client.Client
	dir        inode.Ino
	user       inode.Cred
	noSymlinks bool
}

// New returns the root directory of a client for a user. The zero Cred is the superuser.
func New(c *client.Client, user inode.Cred) *Root {
	return (&Root{client: c, dir: c.Root()}).As(user)
}

// As returns the same tree for another user. He needs no permission for the directories above it.
func (r *Root) As(user inode.Cred) *Root {
	other := *r
	other.user = user
	other.user.Groups = slices.Clone(user.Groups)
	return &other
}

// NoSymlinks returns the same tree, in which a call that would follow a symbolic link fails with ELOOP.
func (r *Root) NoSymlinks() *Root {
	other := *r
	other.noSymlinks = true
	return &other
}

// OpenRoot returns the tree below a directory.
func (r *Root) OpenRoot(ctx context.Context, name string) (*Root, error) {
	below := *r
	err := r.on(ctx, "openroot", name, always, func(_ *call, n *access.Inode) error {
		if n.Kind != inode.Dir {
			return syscall.ENOTDIR
		}
		below.dir = n.Ino
		return nil
	})
	if err != nil {
		return nil, err
	}
	return &below, nil
}

// call is one call of a method.
type call struct {
	*Root
	ctx context.Context
	who access.Actor // the user, as the rule of the credential maps him now
}

func (r *Root) begin(ctx context.Context) *call {
	c := &call{Root: r, ctx: ctx, who: access.Actor{Cred: r.user}}
	if as, mapped := client.Enforced(r.client).Map(r.user.Uid, r.user.Gid); mapped {
		c.who.Cred = inode.Cred{Uid: as.Uid, Gid: as.Gid}
	}
	return c
}

// attempts bounds how often a call walks its path.
const attempts = 32

// retry runs do, and again while others change what it has found. What this package finds wrong by itself it reports
// as a syscall.Errno, which is final.
func (r *Root) retry(ctx context.Context, do func(*call) error) (err error) {
	for range attempts {
		if err = ctx.Err(); err == nil {
			err = do(r.begin(ctx))
		}
		if !gone(err) && !errors.Is(err, status.ReadOnly) { // a file that was just removed is read-only in the trash
			break
		}
	}
	return err
}

// at runs do for the place that a path leads to.
func (r *Root) at(ctx context.Context, op, name string, last following, do func(*call, *place) error) error {
	return pathError(ctx, op, name, r.retry(ctx, func(c *call) error {
		p, err := c.walk(name, last)
		if err != nil {
			return err
		}
		return do(c, p)
	}))
}

// on runs do for the inode that a path leads to.
func (r *Root) on(ctx context.Context, op, name string, last following, do func(*call, *access.Inode) error) error {
	return r.at(ctx, op, name, last, func(c *call, p *place) error {
		if err := p.exists(); err != nil {
			return err
		}
		return do(c, p.node)
	})
}

// writable refuses changes through a read-only client. Linux names that before a lack of permission.
func (c *call) writable() error {
	if c.client.ReadOnly() {
		return syscall.EROFS
	}
	return nil
}

// finish runs do to its end, but waits for it no longer than the context lasts.
// It is for steps that must not stay half done, and for calls of the client that write back: those outlast their
// context while chunkservers are away.
func finish(ctx context.Context, do func(context.Context) error) error {
	done := make(chan error, 1)
	go func() { done <- do(ctx) }()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}
