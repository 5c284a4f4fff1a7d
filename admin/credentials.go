package admin

import (
	"context"
	"time"

	"github.com/varvefs/varve/wire"
)

// Credentials lists the credentials, the keys that were revoked lately, and the mounts that were refused.
func (c *Client) Credentials(ctx context.Context) (*wire.CredentialList, error) {
	return ask[wire.CredentialList](ctx, c.put, wire.AskCredentials, nil)
}

// AddCredential makes a credential for the public key in args.
func (c *Client) AddCredential(ctx context.Context, args wire.CredentialArgs) (*wire.CredentialReply, error) {
	args.Clock = time.Now().UnixNano()
	if args.SetsLimits() {
		return ask[wire.CredentialReply](ctx, c.put, wire.AskAddLimitedCredential, args)
	}
	if args.Mirror {
		return ask[wire.CredentialReply](ctx, c.put, wire.AskAddMirrorCredential, args)
	}
	return ask[wire.CredentialReply](ctx, c.put, wire.AskAddCredential, args)
}

// ChangeCredential changes those parts of a credential's rule that args names, also for the mounts that use it.
func (c *Client) ChangeCredential(ctx context.Context, args wire.CredentialArgs) (*wire.CredentialReply, error) {
	args.Clock = time.Now().UnixNano()
	if args.SetsLimits() {
		return ask[wire.CredentialReply](ctx, c.put, wire.AskLimitCredential, args)
	}
	return ask[wire.CredentialReply](ctx, c.put, wire.AskChangeCredential, args)
}

// RevokeCredential ends a credential, and locks its mounts out.
func (c *Client) RevokeCredential(ctx context.Context, name string) (*wire.CredentialReply, error) {
	return ask[wire.CredentialReply](ctx, c.put, wire.AskRevokeCredential, wire.CredentialArgs{Name: name})
}

// RotateCredential gives a credential a second key, or retires the first. The latter fails with status.Again while
// mounts use that key; each attempt has them read their files anew.
func (c *Client) RotateCredential(ctx context.Context, args wire.RotateArgs) (*wire.CredentialReply, error) {
	return ask[wire.CredentialReply](ctx, c.put, wire.AskRotateCredential, args)
}
