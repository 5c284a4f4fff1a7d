package main

import (
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"

	"github.com/varvefs/varve/test/rig/testbed"
	"github.com/varvefs/varve/test/stress/calls"
)

// dealer draws the settings of writable mounts. It uses each setting once before it repeats any.
type dealer struct {
	all, left testbed.Settings
	random    *rand.Rand
	tally     testbed.Tally
}

func (d *dealer) next() *testbed.Setting {
	if len(d.left) == 0 {
		d.left = slices.Clone(d.all)
	}
	i := d.random.IntN(len(d.left))
	s := d.left[i]
	d.left = slices.Delete(d.left, i, i+1)
	return s
}

// startMounts starts three writable mounts, and a read-only one if -settings allows it.
func (a *arena) startMounts(c *testbed.Cluster, o options) error {
	settings, err := testbed.ParseSettings(o.settings)
	if err != nil {
		return err
	}
	a.settings = &dealer{all: settings.Writable(), random: rand.New(rand.NewPCG(o.seed, 3))}
	first := testbed.Settings{a.settings.next(), a.settings.next(), a.settings.next()}
	if slices.Contains(settings, testbed.ReadOnly) {
		first, a.readers = append(first, testbed.ReadOnly), 1
	}
	for i, s := range first {
		m, err := a.newMount(c, fmt.Sprint("mount", i+1), s)
		if err != nil {
			return err
		}
		if a.mounts = append(a.mounts, m); o.mountOptions != "" {
			m.args = []string{"-o", o.mountOptions}
		}
		if err := m.start(); err != nil {
			return err
		}
	}
	return nil
}

// places returns the path of name on each mount.
func (a *arena) places(name string) (list []calls.Mount) {
	for i, m := range a.mounts {
		place := calls.Mount{Path: filepath.Join(m.dir, name), Name: fmt.Sprint("mount ", i+1), Limits: m.limits()}
		if s := m.setting.Load(); s != nil {
			place.Name += " (" + s.Name + ")"
		}
		list = append(list, place)
	}
	return list
}

func (m *mount) limits() calls.Limits {
	if s := m.setting.Load(); s != nil {
		return s.Limits
	}
	return calls.Limits{}
}

// count notes that the mount has done something in its present setting.
func (m *mount) count(what string) {
	if m.dealer != nil {
		m.dealer.tally.Add(m.setting.Load(), what)
	}
}
