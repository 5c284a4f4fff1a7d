package clusterkey

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"syscall"

	"github.com/varvefs/varve/internal/daemon/durable"
	"github.com/varvefs/varve/internal/security/auth"
	"github.com/varvefs/varve/internal/security/keyfile"
)

// keyFiles are the two key files of this host, by the name of the first.
type keyFiles string

func (f keyFiles) second() string { return string(f) + keyfile.NewSuffix }

// pinIn returns the pin of the key in a file.
func pinIn(name string) (auth.PublicKey, error) {
	key, err := keyfile.Read(name)
	if err != nil {
		return auth.PublicKey{}, err
	}
	return auth.ServerKey(key).Public(), nil
}

// has reports whether a file has the key of a pin.
func has(name string, pin auth.PublicKey) bool {
	found, err := pinIn(name)
	return err == nil && found == pin
}

// prepare returns the pin of a new key in the second file. It makes one, unless that has one which is not spent.
func (f keyFiles) prepare(spent []auth.PublicKey) (pin auth.PublicKey, made bool, err error) {
	switch pin, err = pinIn(f.second()); {
	case err == nil && !slices.Contains(spent, pin):
		return pin, false, nil
	case err != nil && !errors.Is(err, fs.ErrNotExist):
		return pin, false, fmt.Errorf("%w, or delete it", err)
	}
	key := make([]byte, keyfile.Size)
	_, _ = rand.Read(key) // never fails
	if err := f.write(key); err != nil {
		return pin, false, fmt.Errorf("write the new key to %s: %w", f.second(), err)
	}
	return auth.ServerKey(key).Public(), true, nil
}

// write replaces the second file, durably and in one step. It gets the owner and the mode of the first.
func (f keyFiles) write(key []byte) error {
	first, err := os.Stat(string(f))
	if err != nil {
		return err
	}
	draft, err := os.CreateTemp(filepath.Dir(string(f)), ".key-*")
	if err != nil {
		return err
	}
	defer func() { _, _ = draft.Close(), os.Remove(draft.Name()) }()
	owner := first.Sys().(*syscall.Stat_t)
	if err := errors.Join(draft.Chown(int(owner.Uid), int(owner.Gid)), draft.Chmod(first.Mode().Perm())); err != nil {
		return err
	}
	_, err = fmt.Fprintf(draft, "%x\n", key)
	if err = errors.Join(err, draft.Sync()); err != nil {
		return err
	}
	return durable.Rename(draft.Name(), f.second())
}

// settle moves the second file over the first, if it has the key of pin.
func (f keyFiles) settle(pin auth.PublicKey) (moved bool, err error) {
	if !has(f.second(), pin) {
		return false, nil
	}
	return true, durable.Rename(f.second(), string(f))
}

// discard deletes the second file, if it has the key of pin.
func (f keyFiles) discard(pin auth.PublicKey) error {
	if !has(f.second(), pin) {
		return nil
	}
	return os.Remove(f.second())
}
