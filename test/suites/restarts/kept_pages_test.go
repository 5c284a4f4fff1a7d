package restarts

import (
	"os"
	"testing"

	"github.com/varvefs/varve/test/rig"
)

// A new worker inherits cached pages without the capability R. Reads must still see another mount's writes: to a
// closed file before the restart, and to an open file after it.
func TestKeptPagesAcrossRestarts(t *testing.T) {
	c := rig.Start(t, rig.Options{Servers: 1})
	m, other := c.MountWith(t, rig.MountOptions{Program: program(t)}), c.Mount(t)
	put := func(name, text string) {
		f := open(t, other+name, os.O_CREATE|os.O_WRONLY)
		must(t, write(f, text), f.Close())
	}
	read := func(f *os.File, want string) {
		t.Helper()
		got := make([]byte, len(want))
		if _, err := f.ReadAt(got, 0); err != nil || string(got) != want {
			t.Errorf("%s has %q, not %q: %v", f.Name(), got, want, err)
		}
	}
	for how, restart := range map[string]func() error{"/reload": m.Reload, "/crash": m.Crash} {
		put(how+"-open", "old")
		put(how+"-closed", "old")
		kept, closed := open(t, m.Dir+how+"-open", os.O_RDONLY), open(t, m.Dir+how+"-closed", os.O_RDONLY)
		read(kept, "old")
		read(closed, "old")
		must(t, closed.Close(), os.Chmod(other+how+"-open", 0o600))
		put(how+"-closed", "new")
		must(t, restart())
		read(open(t, closed.Name(), os.O_RDONLY), "new")
		put(how+"-open", "new")
		read(kept, "new")
	}
}
