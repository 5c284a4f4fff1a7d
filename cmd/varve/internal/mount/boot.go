package mount

import (
	"net/url"
	"os"
	"path/filepath"

	"github.com/varvefs/varve/cmd/varve/internal/systemd"
	"github.com/varvefs/varve/fuse"
)

// After a power cut the masters may come long after a client. A mount that gave up would let the host's services start
// on the empty directory, or fail for good. So during a boot a mount behaves as with the option bg.

// laterAtBoot reports whether a mount with these options takes bg if the host boots. The options fg and retry rule that
// out, and so does a rule that maps all users, which must be known before the mount is made.
func laterAtBoot(words, state, dir string) bool {
	opts, err := fuse.ParseOptions("bg," + words)
	if err != nil || !opts.Later || opts.Retry >= 0 || opts.Meta || !systemd.Booting() {
		return false
	}
	abs, _ := filepath.Abs(dir) // else the mount fails
	_, err = os.Stat(mapsAllFile(state, abs))
	return err != nil
}

// mapsAllFile exists if the last mount on dir had a rule that maps all users.
func mapsAllFile(state, dir string) string {
	return filepath.Join(state, url.PathEscape(dir)+".maps-all")
}

// noteMapsAll keeps mapsAllFile current. Without it the mount only has the drawback of bg.
func noteMapsAll(state, dir string, mapsAll bool) {
	switch name := mapsAllFile(state, dir); {
	case state == "":
	case mapsAll:
		_ = os.WriteFile(name, nil, 0o600)
	default:
		_ = os.Remove(name)
	}
}
