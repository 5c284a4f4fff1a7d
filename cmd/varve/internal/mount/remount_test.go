package mount

import (
	"strings"
	"testing"

	"github.com/varvefs/varve/fuse"
)

func TestRemountComparesPasswords(t *testing.T) {
	const md5 = "900150983cd24fb0d6963f7d28e17f72"
	for words, same := range map[string]bool{"ro": true, "mfspassword=abc": true, "mfsmd5pass=" + md5: true, "mfspassword=x": false} {
		given, _ := fuse.ParseOptions(words)
		if err := checkPassword(t.Context(), "/mnt", &given, passwordDigest(md5)); same != (err == nil) {
			t.Errorf("%s: %v", words, err)
		}
	}
}

// The masters in a line of fstab may have been edited since it was mounted.
func TestRemountIgnoresSource(t *testing.T) {
	a := arguments{options: "rw,remount"}
	if err := a.readHelper([]string{"192.0.2.1:/", "/mnt"}); err != nil || strings.Contains(a.options, "fsname") {
		t.Errorf("%s: %v", a.options, err)
	}
}
