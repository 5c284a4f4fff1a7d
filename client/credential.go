package client

import (
	"context"
	"log/slog"
	"sync/atomic"

	"github.com/varvefs/varve/client/internal/saved"
	"github.com/varvefs/varve/internal/security/auth"
	"github.com/varvefs/varve/internal/security/credential"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// identity is the credential of a client, as its session sees it: see session.Credential.
type identity struct {
	source
	enrolled *enrolled // the source, if the client came without a credential; else nil
	c        *Client

	accepted atomic.Pointer[auth.File] // by the master; chunkservers are shown the same key
	refusal  atomic.Pointer[error]     // nil: the client is not locked out
}

// source is where a credential comes from.
type source interface{ Reload() *auth.File }

// fixed is a credential without a file.
type fixed struct{ file *auth.File }

func (f fixed) Reload() *auth.File { return f.file }

// openIdentity reads the file that cfg names, and takes the masters from it if cfg has none; or it has a key enrolled.
// It is nil for a client with the cluster key.
func openIdentity(ctx context.Context, cfg *Config, state *saved.State) (*identity, error) {
	given := cfg.Credential != "" || cfg.CredentialText != ""
	switch keyed := cfg.Key != nil || cfg.KeyFile != ""; {
	case keyed && given:
		return nil, status.Errorf(status.Invalid, "a client has either the cluster key or a credential")
	case cfg.Password+cfg.PasswordMD5 != "" && (keyed || given):
		return nil, status.Errorf(status.Invalid, "a password is for a client without a key and without a credential")
	case keyed, !given && len(cfg.Masters) == 0:
		return nil, nil
	case !given:
		e, err := enrol(ctx, cfg, state)
		if err != nil {
			return nil, err
		}
		id := &identity{source: e, enrolled: e}
		id.accepted.Store(e.file)
		cfg.Masters = e.file.Masters
		return id, nil
	}
	source, first, err := openSource(cfg)
	if err != nil {
		return nil, err
	}
	id := &identity{source: source}
	id.accepted.Store(first)
	if len(cfg.Masters) == 0 {
		cfg.Masters = first.Masters
	}
	return id, nil
}

func openSource(cfg *Config) (source, *auth.File, error) {
	if cfg.CredentialText != "" {
		f, err := credential.Parse(cfg.CredentialText)
		return fixed{f}, f, err
	}
	s, err := credential.Open(cfg.Credential, cfg.Log)
	if err != nil {
		return nil, nil, err
	}
	return s, s.Last(), nil
}

// Accepted makes connections to chunkservers anew when the key has changed: tokens are bound to it.
func (id *identity) Accepted(f *auth.File) {
	if old := id.accepted.Swap(f); old.Key != f.Key {
		id.c.log.Info("the credential has a new key", "name", f.Name)
		id.c.servers.SetCredential(&f.Key)
	}
}

// refused takes in what a chunkserver has answered to a token. If the key that the file has now is locked out there,
// the leader has said so, and the client does not wait until it reaches a master. id may be nil.
func (id *identity) refused(token []byte, err error) {
	if id != nil && status.CodeOf(err) == status.LockedOut && wire.IsBoundTo(token, id.Reload().Key.Public()) {
		id.c.spawn(func() { id.c.ses.LockOut(err) })
	}
}

// LockedOut halts the client: all that waits fails, and the kernel forgets what it has cached.
func (id *identity) LockedOut(why error) {
	c := id.c
	id.refusal.Store(&why)
	changes, files := id.unwritten()
	c.log.Error("the mount is locked out: every access fails, and what it has not written is lost; unmount it",
		"err", why, "unsent changes", changes, "unwritten files", files)
	halt(c, why)
	sessionOwner{c}.Kept(nil)
}

// warnOf logs the failure of a request that no program waits for, unless the client has ended or is locked out: then
// all requests fail, and the cause is logged once.
func (c *Client) warnOf(err error, msg string, attrs ...slog.Attr) {
	if c.ctx.Err() == nil && status.CodeOf(err) != status.LockedOut {
		c.log.LogAttrs(c.ctx, slog.LevelWarn, msg, append(attrs, slog.String("err", err.Error()))...)
	}
}

// LockedOut is why the masters refuse the client's credential for good; nil: they do not. From then on every call
// fails with this error, whose code is status.LockedOut, and only Close is of use.
func (c *Client) LockedOut() error {
	if c.identity == nil {
		return nil
	}
	if why := c.identity.refusal.Load(); why != nil {
		return *why
	}
	return nil
}

// unwritten counts the async metadata operations that no master has logged, and the files with data or attributes
// that are not durable.
func (id *identity) unwritten() (changes uint64, files int) {
	c := id.c
	_, changes = c.async.progress()
	for _, n := range c.table.all() {
		n.mu.Lock()
		if !n.life.Freed() && n.data != nil && (n.dirty() && n.data.Pending() || n.data.Undelivered()) {
			files++
		}
		n.mu.Unlock()
		n.unpin()
	}
	return changes, files
}

// close is Client.Close for a client that is locked out.
func (id *identity) close() error {
	c := id.c
	c.stop()
	changes, files := id.unwritten()
	c.async.close(changes == 0 && files == 0)
	if changes == 0 && files == 0 {
		return nil
	}
	return context.Cause(c.ctx)
}
