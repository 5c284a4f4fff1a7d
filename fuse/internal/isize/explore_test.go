package isize

import (
	"fmt"
	"hash/maphash"
	"runtime"
	"slices"
)

// This file enumerates interleavings. A program is a Go function that calls t.do for each atomic step. It keeps all
// its data in the world, so that its call stack says where it is; the explorer replays it once for each such place.

// blocked is the result of a step that cannot be taken yet. Its changes are undone.
const blocked = -1

// action is an atomic step of the thread whose variables are v.
type action func(w *world, v *vars) int

// thread is the replay of a program.
type thread struct {
	results []int // of the steps that are yet to be replayed
}

type program struct {
	name string
	run  func(t *thread)
}

// place is a step in a program.
type place struct {
	key     placeKey
	act     action
	results []int // that lead here
	next    map[int]*place
}

type placeKey struct {
	program *program
	name    string
	stack   [24]uintptr
}

func (t *thread) do(name string, act action) int {
	if len(t.results) == 0 {
		p := &place{key: placeKey{name: name}, act: act, next: map[int]*place{}}
		n := runtime.Callers(1, p.key.stack[:])
		for i, pc := range p.key.stack[:n] {
			if f := runtime.FuncForPC(pc); f.Entry() == replayEntry {
				clear(p.key.stack[i:])
				break
			}
		}
		panic(p)
	}
	result := t.results[0]
	t.results = t.results[1:]
	return result
}

// step is do without a result.
func (t *thread) step(name string, act func(w *world, v *vars)) {
	t.do(name, func(w *world, v *vars) int { act(w, v); return 0 })
}

// is is do for a step that decides.
func (t *thread) is(name string, act func(w *world, v *vars) bool) bool {
	return t.do(name, func(w *world, v *vars) int { return pick(act(w, v), 1, 0) }) == 1
}

// await is do for a step that is blocked while it returns false.
func (t *thread) await(name string, act func(w *world, v *vars) bool) {
	t.do(name, func(w *world, v *vars) int { return pick(act(w, v), 0, blocked) })
}

func pick[T any](cond bool, yes, no T) T {
	if cond {
		return yes
	}
	return no
}

var (
	places      = map[placeKey]*place{}
	starts      = map[*program]*place{}
	replayEntry uintptr
)

// replay returns the place that a program reaches with these results, or nil if it ends.
//
//go:noinline
func replay(p *program, results []int) (at *place) {
	pc, _, _, _ := runtime.Caller(0)
	replayEntry = runtime.FuncForPC(pc).Entry()
	defer func() {
		if stop := recover(); stop != nil {
			at = stop.(*place)
			if at.key.program, at.results = p, results; places[at.key] == nil {
				places[at.key] = at
			}
			at = places[at.key]
		}
	}()
	p.run(&thread{results})
	return nil
}

func (p *program) start() *place {
	if starts[p] == nil {
		starts[p] = replay(p, nil)
	}
	return starts[p]
}

func (p *place) after(result int) *place {
	next, known := p.next[result]
	if !known {
		next = replay(p.key.program, append(slices.Clone(p.results), result))
		p.next[result] = next
	}
	return next
}

// exploration is the outcome of all interleavings.
type exploration struct {
	seed   maphash.Seed
	seen   map[uint64]struct{}
	path   []*place
	worlds []*world           // one for each depth
	faults map[fault][]string // with the steps that lead to each
}

func explore(w *world) *exploration {
	e := &exploration{seed: maphash.MakeSeed(), seen: map[uint64]struct{}{}, faults: map[fault][]string{}}
	e.visit(w)
	return e
}

func (e *exploration) visit(w *world) {
	w.normalise()
	hash := maphash.Comparable(e.seed, *w)
	if _, seen := e.seen[hash]; seen {
		return
	}
	if e.seen[hash] = struct{}{}; len(e.worlds) == len(e.path) {
		e.worlds = append(e.worlds, new(world))
	}
	next, live, moved := e.worlds[len(e.path)], false, false
	for i := range w.threads {
		at := w.threads[i].at
		if at == nil {
			continue
		}
		*next, live = *w, true
		v := &next.threads[i]
		result := at.act(next, v)
		if result == blocked {
			continue
		}
		if v.at, moved = at.after(result), true; v.at == nil {
			*v = vars{}
		}
		e.path = append(e.path, at)
		e.visit(next)
		e.path = e.path[:len(e.path)-1]
	}
	if !moved {
		e.found(pick(live, deadlock, w.verdict()))
	}
}

func (e *exploration) found(all fault) {
	for f := fault(1); f != 0; f <<= 1 {
		if all&f == 0 || e.faults[f] != nil && len(e.faults[f]) <= len(e.path) {
			continue
		}
		e.faults[f] = nil
		for _, p := range e.path {
			e.faults[f] = append(e.faults[f], fmt.Sprintf("%-18s %s", p.key.program.name, p.key.name))
		}
	}
}
