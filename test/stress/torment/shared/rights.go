package shared

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"

	"github.com/varvefs/varve/test/stress/calls"
)

// rights is the workload that changes a file's mode, ACL or owner during writes. Each change must take effect at once
// on all mounts.
type rights struct {
	mu      sync.Mutex // allows one step at a time
	granted map[calls.Effect]bool
}

func newRights(*file, *rand.Rand) workload { return &rights{granted: map[calls.Effect]bool{}} }

// step makes two changes of permissions while p writes without a pause. On a read-only mount p calls fstat instead.
func (r *rights) step(p *program) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if p.over.Load() {
		return nil
	}
	var done atomic.Bool
	random, result := rand.New(rand.NewPCG(p.random.Uint64(), 0)), make(chan error)
	row := p.draw(calls.Write, calls.Write, calls.Append)
	a := p.args(row, 0, 100)
	_, err := p.do(row, a)
	go func() {
		err := errors.Join(r.change(p.file, random), r.change(p.file, random))
		done.Store(true)
		result <- err
	}()
	for ; err == nil && !done.Load(); a.Off += a.N {
		if _, err = p.handles.Do(row, a); err != nil {
			err = fmt.Errorf("a later call like it: %w", err)
		}
	}
	if p.random.IntN(6) == 0 { // end early, since each step makes many calls
		p.over.Store(true)
	}
	return errors.Join(err, <-result)
}

// change changes the permissions or the owner on a random mount, and then checks another user's access on every mount.
func (r *rights) change(f *file, random *rand.Rand) error {
	once := func(on int, row *calls.Row, a calls.Args) (calls.Result, error) {
		p := f.newProgram(on, random)
		got, err := p.do(row, a)
		return got, errors.Join(err, p.handles.Close())
	}
	row := f.rows.Draw(random, calls.Permit, calls.Permit, calls.Own)
	if row == nil {
		return nil
	}
	if r.granted[calls.Own] { // while the other user owns the file, only chown changes its access
		row = f.rows.Draw(random, calls.Own)
	}
	r.granted[row.Effect] = !r.granted[row.Effect]
	if _, err := once(calls.Writer(f.mounts, random), row, calls.Args{On: r.granted[row.Effect]}); err != nil {
		return err
	}
	for _, on := range random.Perm(len(f.mounts)) {
		got, err := once(on, calls.Common(calls.Access), calls.Args{})
		if err != nil {
			return err
		}
		if got.Allowed != (r.granted[calls.Permit] || r.granted[calls.Own]) {
			verdict := map[bool]string{true: "admits", false: "refuses"}[got.Allowed]
			return fmt.Errorf("mount %d wrongly %s another user after %s", on+1, verdict, row.Name)
		}
	}
	return nil
}

func (*rights) check([]byte) error { return nil }
