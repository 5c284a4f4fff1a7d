package system

import (
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"syscall"

	"github.com/varvefs/varve/test/rig/testbed"
	"github.com/varvefs/varve/test/stress/linear"
)

// mountPool has the mounts from which each history draws its own. They start when they are first drawn.
type mountPool struct {
	c        *cluster
	name     string
	exact    bool // the mounts have the option direct_io
	settings testbed.Settings
	mounts   map[*testbed.Setting][]*testbed.Mount
}

// newMountPool returns a pool with the settings in VARVE_SETTINGS, or else those in usual. Its mounts end with the
// test.
func (c *cluster) newMountPool(name, usual string, exact bool) *mountPool {
	settings, err := testbed.ParseSettings(cmp.Or(os.Getenv("VARVE_SETTINGS"), usual))
	c.must(err)
	top := filepath.Dir(c.Dir)
	c.must(errors.Join(os.Chmod(top, 0o755), os.Chmod(filepath.Dir(top), 0o755))) // for a user's mount
	p := &mountPool{c, name, exact, settings, map[*testbed.Setting][]*testbed.Mount{}}
	c.t.Cleanup(p.close)
	return p
}

// draw returns n different mounts, and their settings. The first one is writable.
func (p *mountPool) draw(n int, random *rand.Rand) (mounts []linear.Mount, settings testbed.Settings, _ error) {
	used := map[*testbed.Setting]int{}
	for from := p.settings.Writable(); len(mounts) < n; from = p.settings {
		s := from[random.IntN(len(from))]
		if used[s]++; used[s] > len(p.mounts[s]) {
			if err := p.add(s); err != nil {
				return nil, nil, err
			}
		}
		m := linear.Mount{Dir: p.mounts[s][used[s]-1].Dir, Setting: s.Name, Limits: s.Limits, Exact: p.exact}
		mounts, settings = append(mounts, m), append(settings, s)
	}
	return mounts, settings, nil
}

func (p *mountPool) add(s *testbed.Setting) error {
	// A separate Cluster, since only one goroutine may start the processes of p.c.
	own := &testbed.Cluster{Program: program, Dir: p.c.Dir, Env: p.c.Env}
	m, err := own.NewMount(fmt.Sprint(p.name, "-", s, "-", len(p.mounts[s])+1))
	if err != nil {
		return err
	}
	if p.mounts[s] = append(p.mounts[s], m); p.exact {
		return m.Start(s, nil, "-o", "direct_io")
	}
	return m.Start(s, nil)
}

func (p *mountPool) close() {
	for _, list := range p.mounts {
		for _, m := range list {
			var err error
			if m.Process != nil {
				err = m.Stop(syscall.SIGTERM)
			}
			if err = errors.Join(err, m.Close()); err != nil {
				p.c.t.Error(err)
			}
		}
	}
	clear(p.mounts)
}
