package calls

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// TestEffects makes each call on a local disk, where it must do what its effect says.
func TestEffects(t *testing.T) {
	dir, err := os.MkdirTemp("/var/tmp", "varve-calls-test-") // tmpfs lacks some modes of fallocate
	if err = errors.Join(err, os.Chmod(dir, 0o755)); err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(dir)
	const before = "abcde"
	after := map[Effect]string{
		Write: "abcXYZ", Store: "abcXY", Append: "abcdeXYZ", Copy: "abcabc", Truncate: "abc", Empty: "",
		Allocate: "abcde\x00", Punch: "abc\x00\x00", Zero: "abc\x00\x00\x00", Replace: "XYZ",
	}
	rows := All().Without(Direct | Quota)
	for _, r := range rows.rows {
		f := rows.File(filepath.Join(dir, strings.ReplaceAll(r.Name, "/", " ")))
		made := os.WriteFile(f.Path, []byte(before), 0o600)
		got, err := f.Do(r, Args{Off: 3, N: 3, Data: []byte("XYZ"), On: true})
		content, readErr := os.ReadFile(f.Path)
		want, changes := after[r.Effect]
		if !changes {
			want = before
		}
		if err = errors.Join(made, err, readErr, f.Close()); err != nil || string(content) != want {
			t.Errorf("%s leaves %q instead of %q: %v", r.Name, content, want, err)
		}
		if (r.Effect == Read || r.Effect == Load) && string(got.Data) != "de" || (r.Effect == Stat || r.Effect == SeekEnd) && got.Size != 5 {
			t.Errorf("%s gives %+v", r.Name, got)
		}
		if r.Has(asRoot) {
			if got, err := f.Do(Common(Access), Args{}); err != nil || got.Allowed != (r.Effect != Access) {
				t.Errorf("after %s another user may read: %v, %v", r.Name, got.Allowed, err)
			}
		}
	}
	if counts := rows.Counts(); strings.Contains(counts, " 0 ") {
		t.Error(counts)
	}
}

func TestNamesAreUnique(t *testing.T) {
	for _, r := range table {
		if Named(r.Name) != r {
			t.Errorf("two rows are named %s", r.Name)
		}
	}
}
