package client

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"errors"
	"os"

	"github.com/varvefs/varve/client/internal/saved"
	"github.com/varvefs/varve/client/session"
	"github.com/varvefs/varve/internal/security/auth"
	"github.com/varvefs/varve/internal/security/exports"
	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// enrolled is the credential of a client that came without one: the masters have enrolled a key that it has made up.
type enrolled struct {
	file      *auth.File
	applicant session.Applicant
}

// Reload returns the credential, which is in no file.
func (e *enrolled) Reload() *auth.File { return e.file }

// enrol makes up a key, and has it accepted under the exports. A successor has the key of its session.
func enrol(ctx context.Context, cfg *Config, state *saved.State) (*enrolled, error) {
	e := &enrolled{applicant: session.Applicant{Request: wire.Enrol{Path: cfg.Path, Meta: cfg.Meta}}}
	switch {
	case cfg.Password != "" && cfg.PasswordMD5 != "":
		return nil, status.Errorf(status.Invalid, "a client has either a password or its MD5")
	case cfg.Password != "":
		e.applicant.Password = new(exports.PasswordOf(cfg.Password))
	case cfg.PasswordMD5 != "":
		password, err := exports.ParseMD5(cfg.PasswordMD5)
		if err != nil {
			return nil, status.Errorf(status.Invalid, "%v", err)
		}
		e.applicant.Password = &password
	}
	if state.Inherited() {
		o := state.Origin()
		if len(o.Seed) != ed25519.SeedSize {
			return nil, status.Errorf(status.Access, "the mount was made with a key or a credential that is gone; put its file back")
		}
		key := auth.KeyFromSeed([ed25519.SeedSize]byte(o.Seed))
		e.file = &auth.File{Cluster: o.Cluster, Masters: cfg.Masters, Pin: o.Pin, Key: key}
		return e, nil
	}
	var err error
	e.file, err = e.applicant.Enrol(ctx, cfg.Masters, link.Config{
		Credential: new(auth.NewKey()), Role: wire.RoleMount, Want: wire.RoleMaster, Client: "varve " + cfg.Version,
		Log: cfg.Log,
	})
	if err == nil && state != nil {
		seed := e.file.Key.Seed()
		state.SetOrigin(saved.Origin{Seed: seed[:], Pin: e.file.Pin})
	}
	return e, err
}

// Readmit has an enrolled key enrolled again: the masters forget it when the client has been away for long, and the
// client may have another address now. Another credential stays refused.
func (id *identity) Readmit(ctx context.Context, addr string, cfg link.Config, why error) error {
	if id.enrolled == nil {
		return why
	}
	a := id.enrolled.applicant
	a.Request.Root = id.c.Root()
	_, _, err := a.EnrolAt(ctx, addr, cfg)
	return session.Final(err)
}

// The session of a killed process can be taken up only with its key. So an enrolled key is kept beside the intent log.
const keySuffix = ".key"

// leftBehind is the credential of a killed process.
type leftBehind struct {
	session.Credential
	file *auth.File
}

// Reload returns it.
func (l leftBehind) Reload() *auth.File { return l.file }

// predecessor is the credential with which to finish the session in the intent log.
func (id *identity) predecessor(log string) session.Credential {
	seed, err := os.ReadFile(log + keySuffix)
	if id.enrolled == nil || err != nil || len(seed) != ed25519.SeedSize {
		return id
	}
	f := *id.enrolled.file
	f.Key = auth.KeyFromSeed([ed25519.SeedSize]byte(seed))
	return leftBehind{id, &f}
}

// keepKey leaves an enrolled key to the next process, when the intent log has nothing of the last one. id may be nil.
func (id *identity) keepKey(log string) error {
	if id == nil || id.enrolled == nil {
		return nil
	}
	seed := id.enrolled.file.Key.Seed()
	if kept, _ := os.ReadFile(log + keySuffix); bytes.Equal(kept, seed[:]) { // a full disk would not take it again
		return nil
	}
	return os.WriteFile(log+keySuffix, seed[:], 0o600)
}

// dropKey removes what keepKey has left. id may be nil.
func (id *identity) dropKey(log string) {
	if id == nil || id.enrolled == nil {
		return
	}
	if err := os.Remove(log + keySuffix); err != nil && !errors.Is(err, os.ErrNotExist) {
		id.c.log.Warn("the key of the mount stays on the disk", "err", err)
	}
}
