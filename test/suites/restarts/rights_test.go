package restarts

import (
	"fmt"
	"os"
	"sync"
	"sync/atomic"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/test/rig"
	"github.com/varvefs/varve/test/stress/calls"
)

// Permissions stay current across reloads, although a new worker does not know which mode the kernel has cached, and
// the revocations of a busy file overtake its answers.
func TestRightsAcrossReloads(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("only root can become another user")
	}
	c := rig.Start(t, rig.Options{Servers: 1})
	m, other := c.MountWith(t, rig.MountOptions{Program: program(t)}), c.Mount(t)
	rows, err := calls.Select("^access/open", "")
	must(t, err)
	const files = 20
	var over atomic.Bool
	var busy sync.WaitGroup
	defer busy.Wait()
	defer over.Store(true)
	for i := range files {
		name := fmt.Sprint(other, "/", i)
		must(t, os.WriteFile(name, nil, 0o600))
		busy.Go(func() {
			for !over.Load() && !t.Failed() {
				if err := unix.Setxattr(name, "user.a", nil, 0); err != nil {
					t.Error(err)
				}
			}
		})
	}
	for _, mode := range []os.FileMode{0o600, 0o666, 0o600, 0o666, 0o600, 0o666} {
		for i := range files {
			must(t, os.Chmod(fmt.Sprint(m.Dir, "/", i), mode^0o066), os.Chmod(fmt.Sprint(other, "/", i), mode))
		}
		must(t, m.Reload())
		for i := range files {
			got, err := rows.File(fmt.Sprint(m.Dir, "/", i)).Do(calls.Common(calls.Access), calls.Args{})
			if must(t, err); got.Allowed != (mode == 0o666) {
				t.Errorf("file %d has mode %o; another user is admitted: %v", i, mode, got.Allowed)
			}
		}
	}
}
