package mount

import (
	"fmt"
	"net/url"
	"os"
	"path/filepath"

	"github.com/varvefs/varve/client"
	"github.com/varvefs/varve/cmd/varve/internal/mount/watcher"
	"github.com/varvefs/varve/cmd/varve/internal/systemd"
	"github.com/varvefs/varve/fuse"
	"github.com/varvefs/varve/internal/security/auth"
)

// After a power cut the masters may come long after a client. A mount that gave up would let the host's services start
// on the empty directory, or fail for good. For a line of fstab without _netdev and nofail, systemd would even stop them
// all. So a mount that no operator is waiting for behaves as with the option bg.

// unattended reports whether a mount with these options takes bg: at a boot, or when a watcher has restarted its unit.
// The options fg and retry rule that out.
func unattended(words string) bool {
	opts, err := fuse.ParseOptions("bg," + words)
	return err == nil && opts.Later && opts.Retry < 0 && !opts.Meta && (watcher.TakeRestart() || systemd.Booting())
}

// mapsAllFile has the user to whom the last mount on the directory has mapped all users, as UID:GID. That must be known
// before the mount is made.
func (j *job) mapsAllFile() string {
	return filepath.Join(j.Mount.State, url.PathEscape(j.Dir)+".maps-all")
}

// lastMapAll reads mapsAllFile; nil: there is none.
func (j *job) lastMapAll() *auth.User {
	var u auth.User
	text, _ := os.ReadFile(j.mapsAllFile())
	if _, err := fmt.Sscanf(string(text), "%d:%d\n", &u.Uid, &u.Gid); err != nil || j.Mount.State == "" || j.KeyFile != "" || j.Key != nil {
		return nil
	}
	return &u
}

// noteMapAll keeps mapsAllFile current. Without it a mount with bg only checks permissions twice.
func (j *job) noteMapAll(cl *client.Client) {
	switch rule := cl.Rule(); {
	case j.Mount.State == "":
	case rule != nil && rule.MapAll != nil:
		if last := j.lastMapAll(); last == nil || *last != *rule.MapAll { // an exit can cut the write short
			_ = os.WriteFile(j.mapsAllFile(), fmt.Appendf(nil, "%d:%d\n", rule.MapAll.Uid, rule.MapAll.Gid), 0o600)
		}
	default:
		_ = os.Remove(j.mapsAllFile())
	}
}
