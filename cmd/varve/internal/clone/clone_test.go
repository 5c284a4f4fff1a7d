package clone

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
)

// TestPlaceOf: a copy goes where cp(1) would put it.
func TestPlaceOf(t *testing.T) {
	dir, err := real(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	t.Chdir(dir)
	if err := errors.Join(os.Mkdir("src", 0o700), os.Mkdir("dst", 0o700), os.WriteFile("file", nil, 0o600)); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		src, dst, want string
		merged         bool
	}{
		{"file", "dst", "dst/file", false},
		{"file", "dst/new", "dst/new", false},
		{"src", "dst", "dst/src", false},
		{"src/.", "dst", "dst/src", false},
		{"src/", "dst", "dst", true},
		{"src", "new/", "new", false},
	} {
		p, err := PlaceOf(c.src, c.dst, false)
		if err != nil || p.String() != filepath.Join(dir, c.want) || p.merged != c.merged {
			t.Errorf("%s to %s: %#v, %v", c.src, c.dst, p, err)
		}
	}
	if _, err := PlaceOf("file", "new", true); !errors.Is(err, ErrManyCopies) {
		t.Errorf("several sources to a new name: %v", err)
	}
	if _, err := PlaceOf("file", "new/", false); !errors.As(err, new(*NoDirError)) {
		t.Errorf("a file to a directory that does not exist: %v", err)
	}
}
