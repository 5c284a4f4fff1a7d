package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/varvefs/varve/test/rig/testbed"
	"github.com/varvefs/varve/test/stress/calls"
)

// snapshot pauses the files' steps, takes a snapshot, and compares its files with their models. The snapshot stays
// until the next one, so that later steps change chunks that it shares.
func (a *arena) snapshot(c *testbed.Cluster, on int) error {
	a.names.Lock()
	defer a.names.Unlock()
	a.gate.Lock()
	defer a.gate.Unlock()
	dir, name := a.mounts[on].dir, fmt.Sprint("torment-", time.Now().UnixNano())
	old, err := os.ReadDir(filepath.Join(dir, ".snapshot"))
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	writable := a.mounts[on%a.writers()].dir
	if out, err := c.Tool(nil, "snap", "create", writable, name); err != nil {
		return fmt.Errorf("%w: %s", err, out)
	}
	a.each(func(f *file) error {
		f.note(fmt.Sprintf("a snapshot was taken, and is read on mount %d", on+1))
		return f.frozen(on, filepath.Join(dir, ".snapshot", name, f.name))
	})
	for _, k := range old {
		if out, err := c.Tool(nil, "snap", "remove", writable, k.Name()); err != nil {
			return fmt.Errorf("%w: %s", err, out)
		}
	}
	return nil
}

// frozen compares the file's copy in a snapshot with the model. It skips a file with unsynced stores into a mapping,
// which the snapshot may lack.
func (f *file) frozen(on int, path string) error {
	info, err := os.Stat(path)
	if f.history.Loose() >= 0 || f.over {
		return nil
	}
	if err != nil {
		return err
	}
	size := f.history.Now().Size()
	if info.Size() != size {
		return &difference{fmt.Sprintf("size %#x in the snapshot instead of %#x", info.Size(), size), on, -1, 0}
	}
	h := &handles{File: f.rows.File(path)}
	for _, s := range f.plan.Whole(size) {
		s.On, s.Row = on, calls.Named("read/pread/O_RDONLY")
		got, err := h.read(s)
		if err == nil {
			err = f.compare(s, got)
		}
		if err != nil {
			return errors.Join(err, h.close())
		}
	}
	return h.close()
}
