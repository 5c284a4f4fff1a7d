package rig

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/varvefs/varve/internal/security/auth"
	"github.com/varvefs/varve/wire"
)

// AddCredential makes a credential, and returns the name of its file.
func (c *Cluster) AddCredential(t testing.TB, args wire.CredentialArgs) string {
	t.Helper()
	a, err := c.Admin()
	if err != nil {
		t.Fatal(err)
	}
	defer a.Close()
	f := auth.File{Name: args.Name, Masters: c.Masters(), Key: auth.NewKey(), Pin: auth.ServerKey(c.Key()).Public()}
	args.Key = f.Key.Public().String()
	reply, err := a.AddCredential(t.Context(), args)
	if err != nil {
		t.Fatal(err)
	}
	f.Cluster = reply.Cluster
	name := filepath.Join(c.Dir(), args.Name+".credential")
	if err := os.WriteFile(name, []byte(f.Text()), 0o600); err != nil {
		t.Fatal(err)
	}
	return name
}

// ChangeCredential changes the rule of a credential.
func (c *Cluster) ChangeCredential(t testing.TB, args wire.CredentialArgs) {
	t.Helper()
	a, err := c.Admin()
	if err == nil {
		defer a.Close()
		_, err = a.ChangeCredential(t.Context(), args)
	}
	if err != nil {
		t.Fatal(err)
	}
}
