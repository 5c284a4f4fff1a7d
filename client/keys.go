package client

import (
	"context"
	"time"

	"github.com/varvefs/varve/internal/security/auth"
	"github.com/varvefs/varve/internal/security/keyfile"
	"github.com/varvefs/varve/status"
)

// openKeys makes the keyring of a client. With a credential it has only pins.
func openKeys(cfg *Config, id *identity) (*auth.Keyring, error) {
	switch {
	case cfg.KeyFile != "" && cfg.Key != nil:
		return nil, status.Errorf(status.Invalid, "a client has either the cluster key or its file")
	case id != nil:
		files, key := pinOf(cfg, id.accepted.Load())
		return auth.LoadedKeyring(files, key), nil
	case cfg.KeyFile != "":
		return keyfile.Open(cfg.KeyFile)
	}
	return auth.NewKeyring(cfg.Key), nil
}

func pinOf(cfg *Config, f *auth.File) (auth.KeyFiles, *auth.ClusterKey) {
	return auth.KeyFiles{Name: cfg.Credential, Key: f.Pin}, &auth.ClusterKey{Pin: f.Pin}
}

// watchKeys has the keyring follow the key files or the credential's, until ctx is over.
func watchKeys(ctx context.Context, c *Client) {
	if c.identity == nil {
		keyfile.Watch(ctx, c.keys, c.log)
		return
	}
	t := time.NewTicker(keyfile.Every)
	defer t.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-t.C:
			c.keys.Load(pinOf(&c.cfg, c.identity.Reload()))
		}
	}
}
