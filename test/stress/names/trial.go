package names

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"

	"github.com/varvefs/varve/test/stress/calls"
)

// trial is one change of a name, and then a call on each mount. It belongs to one goroutine.
type trial struct {
	model
	dirs       []calls.Mount
	changer    int
	change     change
	name, path string // the name that changes, and the tested file's path; both relative to dirs
	keepsOld   bool   // the old file has a further name, so that it outlives the change
	random     *rand.Rand

	made, trace []string
}

func newTrial(dirs []calls.Mount, changer int, name string, random *rand.Rand) *trial {
	t := &trial{
		dirs: dirs, changer: changer, change: changes[random.IntN(len(changes))], name: name, path: name,
		random: rand.New(rand.NewPCG(random.Uint64(), 0)),
	}
	if t.keepsOld = t.change.before && random.IntN(2) == 0; t.change.shape != plain {
		t.path += inner
	}
	return t
}

func (t *trial) on(mount int, name string) string { return filepath.Join(t.dirs[mount].Path, name) }

// prepare creates the new file under the spare name, and the old file if the change needs one.
func (t *trial) prepare() error {
	name := t.on(t.changer, t.name)
	err := t.make(name+spare, newData)
	if t.change.before {
		t.at, err = &file{data: oldData}, errors.Join(err, t.make(name, oldData))
	}
	if t.keepsOld {
		err = errors.Join(err, os.Link(t.on(t.changer, t.path), name+kept))
	}
	return err
}

func (t *trial) make(name, data string) (err error) {
	switch t.change.shape {
	case directory:
		name, err = name+inner, os.Mkdir(name, 0o755)
	case symlink:
		target := name + ".target"
		name, err = name+inner, errors.Join(os.Mkdir(target, 0o755), os.Symlink(filepath.Base(target), name))
	}
	return errors.Join(err, os.WriteFile(name, []byte(data), 0o644))
}

// warm makes the kernel of each mount cache the name, or its absence.
func (t *trial) warm() (err error) {
	for on := range t.dirs {
		err = errors.Join(err, t.compare(on, t.path, t.at))
	}
	return err
}

func (t *trial) run() error {
	if err := t.note(t.changer, t.change.name, t.change.do(t.on(t.changer, t.name))); err != nil {
		return fmt.Errorf("%s: %w", t.change.name, err)
	}
	if t.model = (model{orphan: t.change.shape != plain && !t.change.after}); t.change.after {
		t.at = &file{data: newData}
	}
	for _, on := range t.random.Perm(len(t.dirs)) {
		// Mostly skip the mount that made the change: its call would give the others time to learn of the change.
		if on == t.changer && len(t.dirs) > 1 && t.random.IntN(4) > 0 {
			continue
		}
		if err := t.probe(on); err != nil {
			return err
		}
	}
	return nil
}

func (t *trial) probe(on int) error {
	p := &probes[t.random.IntN(len(probes))]
	for t.dirs[on].ReadOnly && p.effect != nil {
		p = &probes[t.random.IntN(len(probes))]
	}
	var found file
	if t.at != nil {
		found = *t.at
	}
	want := t.follow(p)
	err := t.note(on, p.name, p.do(paths{t.on(on, t.path), t.on(on, t.name+side)}, &found))
	if !errors.Is(err, want) {
		return fmt.Errorf("%s on %v: the error is %v instead of %v", p.name, t.dirs[on], err, want)
	}
	return nil
}

func (t *trial) note(on int, what string, err error) error {
	t.made, t.trace = append(t.made, what), append(t.trace, fmt.Sprintf("  %v: %s: %v\n", t.dirs[on], what, err))
	return err
}

// check verifies on each mount that the calls have changed the new file, and not the old one.
func (t *trial) check() error {
	for on := range t.dirs {
		err := errors.Join(t.compare(on, t.path, t.at), t.compare(on, t.name+side, t.side))
		if t.keepsOld {
			err = errors.Join(err, t.compare(on, t.name+kept, &file{data: oldData}))
		}
		if err != nil {
			return fmt.Errorf("in the end: %w", err)
		}
	}
	return nil
}

func (t *trial) compare(on int, name string, want *file) error {
	got, err := look(t.on(on, name))
	if err == nil && got.String() != want.String() {
		err = fmt.Errorf("%v instead of %v", got, want)
	}
	if err != nil {
		return fmt.Errorf("%s on %v: %w", name, t.dirs[on], err)
	}
	return nil
}
