package source

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/varvefs/varve/internal/moosefs/metadata"
)

func TestMastersThatWereNeverTried(t *testing.T) {
	for want, version := range map[string]string{
		"MooseFS 3.0.115,": "\x00\x03\x00\xe6", "MooseFS 4.59.2 Pro,": "\x00\x04\x3b\x05", "MooseFS 5.0.0,": "\x00\x05\x00\x00",
	} {
		_, err := (&Mount{major: 3}).parseInfo([]byte(version))
		if err == nil || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), "rsync") {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestMountsThatAreRefused(t *testing.T) {
	const params = "moosefs_master_version: 3.0.117\nmaster_maproot: 0:0\nmaster_sesflags: "
	for want, files := range map[string]map[string]string{
		"without mapall": {".params": params + "80\n"}, "of LizardFS": {".lizardfs_tweaks": ""}, "of SaunaFS": {".saunafs_tweaks": ""},
		"too old": {".masterinfo": "", ".params": "mfsmaster: m\n"}, "not on a mount": {}, "<nil>": {".params": params + "65\n"},
	} {
		err := (&Mount{root: string(directory(t, files))}).readParams("")
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

// An export may forbid listings. No directory is empty for that.
func TestOnlyWhatIsMissingIsGone(t *testing.T) {
	for r := range refusal(64) {
		if errors.Is(r, ErrGone) != (r == errNoEntry || r == errNotDir) {
			t.Error(r)
		}
	}
}

func FuzzAnswers(f *testing.F) {
	f.Add(append([]byte("\x01f\x00\x00\x00\x02\x08\x11\xa4"), make([]byte, 33)...))
	f.Fuzz(func(t *testing.T, b []byte) {
		a := answer{rest: b}
		for _, n := range a.names() {
			if !a.bad && (!metadata.ValidName(n.Name) || n.Shown.Kind == 0) {
				t.Errorf("%+v was accepted", n)
			}
		}
		(&answer{rest: b}).quota()
		(&answer{rest: b}).class()
		metadata.AppendACL(nil, metadata.Dir, true, string(b))
		for _, major := range []int{3, 4} {
			_, _ = metadata.ParseClasses(b, major)
		}
	})
}

func TestMountThatDoesNotNameItsMaster(t *testing.T) {
	m := &Mount{root: string(directory(t, map[string]string{".params": "master_maproot: 0:0\nmaster_sesflags: 65\n"}))}
	if err := m.readParams(""); err != nil || m.major != 3 {
		t.Error(m.major, err)
	}
}
