package mount

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"os"

	"github.com/varvefs/varve/cmd/varve/internal/mount/parent"
	"github.com/varvefs/varve/fuse"
	"github.com/varvefs/varve/internal/json"
)

// shownOptions are the options for remount, without secrets.
func (j *job) shownOptions() ([]byte, error) {
	o := j.Options
	o.Password, o.PasswordMD5, o.Credential = "", passwordDigest(j.PasswordMD5), cmp.Or(o.Credential, j.Mount.Credential)
	return json.Marshal(o)
}

// remount refuses what it cannot change. mount(8) repeats all options of fstab, so it has to know the present ones.
func remount(ctx context.Context, dir, words string, given *fuse.Options) error {
	now := fuse.DefaultOptions()
	text, unknown := parent.Options(dir)
	if unknown == nil {
		unknown = json.Unmarshal([]byte(text), &now)
	}
	refusal := cmp.Or(now.CheckRemount(dir, words), checkPassword(ctx, dir, given, now.PasswordMD5))
	if refusal != nil && unknown == nil {
		return refusal
	}
	err := fuse.Remount(dir, words)
	if refusal != nil && err == nil {
		fmt.Fprintln(os.Stderr, "varve: the mount does not say which options it has. If this one is new:", refusal)
	}
	return err
}

// passwordDigest hides the MD5 of a password, which is enough to mount.
func passwordDigest(md5 string) string { return fmt.Sprintf("%x", sha256.Sum256([]byte(md5))) }

// checkPassword fails if the options spell out another password than the one with this digest.
func checkPassword(ctx context.Context, dir string, given *fuse.Options, digest string) error {
	if given.Password == "" && given.PasswordMD5 == "" {
		return nil
	}
	sum, err := passwordOf(given).Get(ctx)
	if err == nil && passwordDigest(hex.EncodeToString(sum[:])) != digest {
		return fmt.Errorf("the password cannot be changed while %s is mounted; unmount it and mount it again", dir)
	}
	return err
}
