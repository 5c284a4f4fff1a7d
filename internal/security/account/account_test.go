package account

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// directory is a getent for a directory server with the users and groups 700000 to 709999, and "ann".
const directory = `database=$1 status=0; shift
for key; do
  case $database/$key in
    passwd/ann | passwd/Ann) echo 'ann:*:700001:700002:Ann:/home/ann:/bin/sh' ;;
    'group/domain users') echo 'domain users:*:700002:ann,bob' ;;
    passwd/70????) echo "user$key:*:$key:700002::/:/bin/sh" ;;
    group/70????) echo "group$key:*:$key:" ;;
    */-*) exit 64 ;;
    *) status=2 ;;
  esac
done
exit $status`

// useGetent puts a getent into PATH, and gives a function that counts its processes.
func useGetent(t *testing.T, script string) (calls func() int) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "getent"), []byte("#!/bin/sh\necho >> \"$0.calls\"\n"+script), 0o755); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
	return func() int {
		b, _ := os.ReadFile(filepath.Join(dir, "getent.calls"))
		return len(b)
	}
}

func TestID(t *testing.T) {
	useGetent(t, directory)
	for text, want := range map[string]uint32{"root": 0, "ann": 700001, " Ann\n": 700001, "4000000000": 4000000000} {
		if id, err := Users().ID(text); err != nil || id != want {
			t.Errorf("%q: %d, %v; want %d", text, id, err, want)
		}
	}
	if id, err := Groups().ID("domain users"); err != nil || id != 700002 {
		t.Errorf("the group: %d, %v", id, err)
	}
	if e, err := Users().Lookup("ann"); err != nil || e != (Entry{"ann", 700001, 700002}) {
		t.Errorf("%+v, %v", e, err)
	}
	for _, text := range []string{"nobody-has-this", "", " ", "--help", "-1"} {
		if id, err := Users().ID(text); !errors.Is(err, ErrUnknown) {
			t.Errorf("%q: %d, %v", text, id, err)
		}
	}
	if id, err := Users().ID("4294967296"); err == nil { // getent would take it for 0
		t.Errorf("a number that is too large is %d", id)
	}
}

func TestListing(t *testing.T) {
	calls := useGetent(t, directory)
	users, ids := Users(), []uint32{0, 800000}
	for i := range uint32(10000) {
		ids = append(ids, 700000+i%900)
	}
	users.Prefetch(ids)
	for range 2 {
		for id, want := range map[uint32]string{0: "root", 700000: "user700000", 700899: "user700899", 800000: "800000", 705000: "user705000"} {
			if name := users.Name(id); name != want {
				t.Errorf("%d is %q, want %q", id, name, want)
			}
		}
	}
	if calls() != 3 {
		t.Errorf("%d processes, want 2 for the listing and 1 for the number that it lacked", calls())
	}
	if name := Groups().Name(700002); name != "group700002" {
		t.Errorf("the group is %q", name)
	}
}

// TestServerHangs: a listing waits once and shows numbers; a name is not called unknown.
func TestServerHangs(t *testing.T) {
	calls := useGetent(t, "exec sleep 600")
	users := Users()
	users.timeout = 100 * time.Millisecond
	for id := range uint32(100) {
		if name := users.Name(700000 + id); name != decimal(700000+id) {
			t.Errorf("the name is %q", name)
		}
	}
	if calls() > 1 || users.Name(0) != "root" {
		t.Errorf("%d processes; 0 is %q", calls(), users.Name(0))
	}
	if _, err := users.ID("ann"); err == nil || !strings.Contains(err.Error(), "did not answer") {
		t.Errorf("the error is %v", err)
	}
}
