package settings

import (
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/varvefs/varve/internal/security/auth"
	"github.com/varvefs/varve/internal/security/keyfile"
)

// MakeKey writes a new key durably; it never overwrites one. In a directory that gives its group to
// what is made in it (setgid), as packages make /etc/varve, this group may read the key: the daemons' users are in it.
func MakeKey(name string) error {
	err := makeSecret(name)
	if errors.Is(err, fs.ErrExist) {
		return fmt.Errorf("%s exists already; a new key would lock out the hosts that have it", name)
	}
	return err
}

// makeSecret writes random hexadecimal digits into a new file.
func makeSecret(name string) error {
	if err := os.MkdirAll(filepath.Dir(name), 0o755); err != nil {
		return err
	}
	key := make([]byte, keyfile.Size)
	if _, err := rand.Read(key); err != nil {
		return err
	}
	f, err := os.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	if dir, err := os.Stat(filepath.Dir(name)); err == nil && dir.Mode()&fs.ModeSetgid != 0 {
		if err := f.Chmod(0o640); err != nil {
			return errors.Join(err, f.Close())
		}
	}
	_, err = f.WriteString(hex.EncodeToString(key) + "\n")
	return errors.Join(err, f.Sync(), f.Close())
}

// absent is the message for a file that is not there.
type absent string

func (text absent) Error() string { return string(text) }
func (absent) Unwrap() error      { return fs.ErrNotExist }

// ToolKeys reads the cluster keys for a tool. Without any it has no cluster at all: perhaps a 'varve up' was meant that
// has ended.
func ToolKeys(name string) (*auth.Keyring, error) {
	keys, err := keyfile.Open(name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, absent(fmt.Sprintf("there is no cluster key file %s: run this command on a server of the cluster "+
			"(a client should not get the key, which allows everything), "+
			"or start 'varve up' if you are trying Varve on this host", name))
	}
	return keys, err
}

// ClientKey returns Key and KeyFile of a client.Config that has these keys, which may be nil.
func ClientKey(ring *auth.Keyring) (key []byte, file string) {
	if ring == nil {
		return nil, ""
	}
	keys := ring.Now()
	if keys.Files.Name == "" { // they came through a pipe
		return keys.InUse().Secret(), ""
	}
	return nil, keys.Files.Name
}
