package settings

import (
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"unicode/utf8"

	"github.com/varvefs/varve/conf"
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
	key := make([]byte, keySize)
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

// ReadToolKey is ReadKey for tools. Without a key they have no cluster at all: perhaps a 'varve up' was meant that has
// ended.
func ReadToolKey(name string) ([]byte, error) {
	if _, err := os.Stat(name); errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("there is no cluster key file %s: copy it from a host of the cluster, or start 'varve up' if you are trying Varve on this host", name)
	}
	return ReadKey(name)
}

// keySize is the length of a cluster key in bytes; its file holds it in hexadecimal.
const keySize = 32

// ReadKey reads a cluster key file.
func ReadKey(name string) ([]byte, error) {
	text, err := conf.ReadText(name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("there is no cluster key file %s; make one with 'varve init --key-file %s' on the first host and copy it to the others", name, name)
	}
	if errors.Is(err, fs.ErrPermission) {
		return nil, fmt.Errorf("read the cluster key: %w: run a tool as root; for a daemon, give the file to its group: "+
			"chgrp varve %s && chmod g+r %s", err, name, name)
	}
	if err != nil {
		return nil, fmt.Errorf("read the cluster key: %w", err)
	}
	text = strings.Trim(strings.Join(strings.Fields(text), ""), `"'`) // it may have been wrapped, or copied with its quotation marks
	key, err := hex.DecodeString(text)
	if err != nil || len(key) != keySize {
		return nil, fmt.Errorf("%s is not a cluster key: want %d hexadecimal digits, it has %d characters%s; copy the file from a host that works",
			name, 2*keySize, utf8.RuneCountInString(text), oddOne(text))
	}
	return key, nil
}

// oddOne names the first character that is no hexadecimal digit.
func oddOne(text string) string {
	row := strings.IndexFunc(text, func(r rune) bool { return !strings.ContainsRune("0123456789abcdefABCDEF", r) })
	if row < 0 {
		return ""
	}
	r, _ := utf8.DecodeRuneInString(text[row:])
	return fmt.Sprintf(", and %q is none", r)
}
