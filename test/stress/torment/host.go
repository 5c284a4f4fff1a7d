package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/test/rig/testbed"
	"github.com/varvefs/varve/test/stress/calls"
)

// hostsDir is the only directory that the mounts of the fault "host" see, so that no other file waits for a dead mount.
const hostsDir = "hosts"

// replaced is a file that was synced, and then replaced without fsync.
type replaced struct {
	name     string
	row      *calls.Row
	old, new []byte
}

// loseHosts is the fault "host": an extra mount replaces files, and is killed and loses its local state. Each file must
// then have its old bytes or its new ones. The check waits for the session to expire, so it runs in parallel with the
// other faults.
func (a *arena) loseHosts(ctx context.Context, c *testbed.Cluster, random *rand.Rand) error {
	own := &testbed.Cluster{Program: c.Program, Dir: c.Dir} // only one goroutine may start the processes of c
	for n := 0; ; n++ {
		if err := a.loseHost(own, fmt.Sprint("host", n), random); err != nil {
			return err
		}
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(20 * time.Second):
		}
	}
}

func (a *arena) loseHost(c *testbed.Cluster, name string, random *rand.Rand) error {
	var files []replaced
	for i := range 12 {
		if row := a.rows.Draw(random, calls.Replace); row != nil {
			data := func(b byte) []byte { return bytes.Repeat([]byte{b}, 1+random.IntN(300<<(i%3*5))) }
			files = append(files, replaced{filepath.Join(name, fmt.Sprint(i)), row, data('o'), data('n')})
		}
	}
	err := a.onHost(c, name, func(m *mount) error {
		defer m.Kill()
		return a.replaceAll(m.dir, name, files)
	})
	if err != nil {
		return err
	}
	return a.onHost(c, name+"-reader", func(m *mount) error {
		for _, f := range files {
			got, err := os.ReadFile(filepath.Join(m.dir, f.name))
			if err != nil || !bytes.Equal(got, f.old) && !bytes.Equal(got, f.new) {
				a.tell(fmt.Sprintf("%s, then the host died: %s has %d bytes, neither the %d old ones nor the %d new ones (error: %v)",
					f.row.Name, f.name, len(got), len(f.old), len(f.new), err))
			}
		}
		return os.RemoveAll(filepath.Join(m.dir, name))
	})
}

func (a *arena) replaceAll(top, dir string, files []replaced) error {
	err := os.Mkdir(filepath.Join(top, dir), 0o755)
	for _, f := range files {
		err = errors.Join(err, createSynced(filepath.Join(top, f.name), f.old))
	}
	err = errors.Join(err, syncDir(filepath.Join(top, dir)))
	for _, f := range files {
		_, failure := a.rows.File(filepath.Join(top, f.name)).Do(f.row, calls.Args{N: int64(len(f.new)), Data: f.new})
		err = errors.Join(err, failure)
		time.Sleep(10 * time.Millisecond) // so that the replacements have different ages when the mount is killed
	}
	return err
}

// onHost starts a mount with its own state directory, and calls use. It then ends the mount and removes the state.
func (a *arena) onHost(c *testbed.Cluster, name string, use func(m *mount) error) error {
	m, err := a.newMount(c, name, testbed.Root)
	if err != nil {
		return err
	}
	state := m.dir + ".state" // m.Close removes it
	m.args = []string{"--state", state, "-o", "mfssubfolder=/" + hostsDir}
	if err := m.start(); err != nil {
		return errors.Join(err, m.Close())
	}
	defer time.AfterFunc(longest, m.free).Stop()
	err = errors.Join(use(m), m.end())
	_ = unix.Unmount(m.dir, unix.MNT_FORCE|unix.MNT_DETACH) // in case use has killed the mount
	return errors.Join(err, m.Close())
}
