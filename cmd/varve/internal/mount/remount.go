package mount

import (
	"cmp"
	"fmt"
	"os"

	"github.com/varvefs/varve/cmd/varve/internal/mount/parent"
	"github.com/varvefs/varve/fuse"
	"github.com/varvefs/varve/internal/json"
)

// shownOptions are the options for remount, without secrets.
func (j *job) shownOptions() ([]byte, error) {
	o := j.Options
	o.Password, o.PasswordMD5, o.Credential = "", "", cmp.Or(o.Credential, j.Mount.Credential)
	return json.Marshal(o)
}

// remount refuses what it cannot change. mount(8) repeats all options of fstab, so it has to know the present ones.
func remount(dir, words string) error {
	now := fuse.DefaultOptions()
	text, unknown := parent.Options(dir)
	if unknown == nil {
		unknown = json.Unmarshal([]byte(text), &now)
	}
	refusal := now.CheckRemount(dir, words)
	if refusal != nil && unknown == nil {
		return refusal
	}
	err := fuse.Remount(dir, words)
	if refusal != nil && err == nil {
		fmt.Fprintln(os.Stderr, "varve: the mount does not say which options it has. If this one is new:", refusal)
	}
	return err
}
