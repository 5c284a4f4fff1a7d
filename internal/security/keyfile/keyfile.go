// Package keyfile reads the cluster keys of a host into an auth.Keyring, at first and whenever they change. The key is
// in one file, as all releases read it; while it is being changed the new one is in a second file beside that.
// Daemons, tools and the client library call it. It remembers what it has read last.
package keyfile

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/varvefs/varve/conf"
	"github.com/varvefs/varve/internal/daemon/bounded"
	"github.com/varvefs/varve/internal/security/auth"
)

// Size is the length of a cluster key in bytes; its file holds it in hexadecimal.
const Size = 32

// NewSuffix is appended to a key file's name for the file that has the new key during a change of keys.
const NewSuffix = ".new"

// Every is how often files with keys are read again.
const Every = time.Second

// missing is the error for a key file that is not there.
type missing string

func (m missing) Error() string {
	return fmt.Sprintf("there is no cluster key file %s; make one with 'varve init --key-file %[1]s' "+
		"on the first host and copy it to the others", string(m))
}

func (missing) Unwrap() error { return fs.ErrNotExist }

// Read reads one key file.
func Read(name string) ([]byte, error) {
	text, err := conf.ReadText(name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, missing(name)
	}
	if errors.Is(err, fs.ErrPermission) {
		return nil, fmt.Errorf("read the cluster key: %w: run a tool as root; "+
			"for a daemon, give the file to its group: chgrp varve %s && chmod g+r %s", err, name, name)
	}
	if err != nil {
		return nil, fmt.Errorf("read the cluster key: %w", err)
	}
	// The key may have been wrapped, or copied with quotation marks.
	text = strings.Trim(strings.Join(strings.Fields(text), ""), `"'`)
	key, err := hex.DecodeString(text)
	if err != nil || len(key) != Size {
		return nil, fmt.Errorf("%s is not a cluster key: want %d hexadecimal digits, it has %d characters%s; "+
			"copy the file from a host that works", name, 2*Size, utf8.RuneCountInString(text), oddOne(text))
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

// Open reads the key file name and the one with NewSuffix. One key is enough: a power cut may have torn the other file.
func Open(name string) (*auth.Keyring, error) {
	if info, err := bounded.Call(func() (fs.FileInfo, error) { return os.Stat(name) }); err == nil && !info.Mode().IsRegular() { // a pipe can be read only once
		key, err := Read(name)
		if err != nil {
			return nil, err
		}
		return auth.NewKeyring(key), nil
	}
	files, keys, err := readBoth(name)
	if len(keys) == 0 {
		return nil, err
	}
	if files.Name, err = filepath.Abs(name); err != nil {
		return nil, err
	}
	return auth.LoadedKeyring(files, keys...), nil
}

type both struct {
	files auth.KeyFiles
	keys  []*auth.ClusterKey
	err   error
}

var recent bounded.Recent[both]

// readBoth returns the keys in a key file and in the one with NewSuffix, and the first error. If the reads hang, it
// returns the last known result.
func readBoth(name string) (auth.KeyFiles, []*auth.ClusterKey, error) {
	b, _ := recent.Read(name, func() (b both, _ error) {
		b.files, b.keys, b.err = readNow(name)
		return b, nil
	})
	return b.files, slices.Clone(b.keys), b.err
}

func readNow(name string) (files auth.KeyFiles, keys []*auth.ClusterKey, err error) {
	second, secondErr := Read(name + NewSuffix) // first, or a rename over the other file could hide the new key
	first, err := Read(name)
	files.Name = name
	if err == nil {
		keys = append(keys, auth.NewClusterKey(first))
		files.Key = keys[0].Pin
	}
	if secondErr == nil {
		keys = append(keys, auth.NewClusterKey(second))
		files.NewKey = keys[len(keys)-1].Pin
	} else if err == nil && !errors.Is(secondErr, fs.ErrNotExist) {
		err = secondErr
	}
	if err != nil {
		files.Trouble = err.Error()
	}
	return files, keys, err
}

// Reload reads the files of a ring again. What has changed is made durable first: the masters will rely on it.
func Reload(ring *auth.Keyring) {
	before := ring.Now().Files
	if before.Name == "" {
		return
	}
	files, keys, _ := readBoth(before.Name)
	if files.Key != before.Key || files.NewKey != before.NewKey {
		flush(files.Name)
	}
	ring.Load(files, keys...)
}

// flush syncs a key file, the one with NewSuffix and their directory. It ignores errors.
func flush(name string) {
	for _, name := range []string{name, name + NewSuffix, filepath.Dir(name)} {
		if f, err := os.Open(name); err == nil {
			_, _ = f.Sync(), f.Close()
		}
	}
}

// Watch reloads a ring periodically until ctx is done, and logs changes of its keys and errors of its files.
func Watch(ctx context.Context, ring *auth.Keyring, log *slog.Logger) {
	first := ring.Now()
	if first.Files.Name == "" {
		return
	}
	if !first.Files.NewKey.IsZero() {
		flush(first.Files.Name)
	}
	t := time.NewTicker(Every)
	defer t.Stop()
	for held, trouble := describe(first), ""; ; Reload(ring) {
		keys := ring.Now()
		if now := describe(keys); now != held {
			held = now
			log.Info("the cluster keys have changed; the first is in use", "keys", held)
		}
		if now := keys.Files.Trouble; now != trouble {
			if trouble = now; now != "" {
				log.Warn("a key file is passed over", "err", now)
			}
		}
		select {
		case <-ctx.Done():
			return
		case <-t.C:
		}
	}
}

func describe(keys *auth.Keys) string {
	var names []string
	for _, pin := range keys.Pins() {
		names = append(names, pin.Fingerprint())
	}
	return strings.Join(names, ",")
}
