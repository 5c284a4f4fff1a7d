package lifecycle

import (
	"testing"

	"github.com/varvefs/varve/inode"
)

// step is a transition with what must hold after it.
type step struct {
	name    string
	do      func(*Inode) Action
	todo    Action
	state   State
	mayOpen bool
}

// quiet makes a step of a transition that asks for no action.
func quiet(do func(*Inode)) func(*Inode) Action {
	return func(l *Inode) Action {
		do(l)
		return 0
	}
}

func opened(state State) step {
	return step{"open", quiet(func(l *Inode) { l.Open(l.Unheld()) }), 0, state, true}
}

func closing(unsent, kernel bool) func(*Inode) Action {
	return func(l *Inode) Action {
		l.Close(l.late > 0)
		return l.LastClosed(unsent, kernel)
	}
}

// releasing returns Release if the Release has to wait.
func releasing(unsent bool) func(*Inode) Action {
	return func(l *Inode) Action {
		if !l.BeginRelease(unsent) {
			return Release
		}
		return l.EndRelease(unsent)
	}
}

func unlinking(keep bool, kernelUntil int64) func(*Inode) Action {
	return quiet(func(l *Inode) {
		l.BeginUnlink(keep)
		l.Unlink(kernelUntil)
	})
}

func unlinked(held, unsent bool, kernelUntil int64) func(*Inode) Action {
	return func(l *Inode) Action { return l.Unlinked(held, unsent, kernelUntil) }
}

func TestLives(t *testing.T) {
	free := step{"free", quiet((*Inode).Free), 0, Freed, false}
	for name, steps := range map[string][]step{
		"a closed file is removed": {
			{"unlink", unlinking(false, 0), 0, Orphan, false},
			{"answer", unlinked(false, false, 0), Free, Orphan, false},
			free,
			{"late attributes", quiet(func(l *Inode) { l.Learn(&inode.Attr{Nlink: 1}) }), 0, Freed, false},
			{"a name", quiet(func(l *Inode) { l.Found(&inode.Attr{Nlink: 1}) }), 0, Linked, true},
		},
		"an open file is removed, and another mount has it open": {
			opened(Linked),
			{"unlink", unlinking(false, 0), 0, Orphan, true},
			{"answer", unlinked(true, true, 0), 0, Orphan, true},
			{"close", closing(true, false), Release, MaybeFreed, false},
			{"release", releasing(true), Ask, MaybeFreed, false},
			{"it exists", quiet((*Inode).Exists), 0, Orphan, false},
		},
		"the kernel refers to a removed file": {
			{"unlink", unlinking(true, 9), 0, Orphan, true},
			{"answer", unlinked(true, true, 9), Release, MaybeFreed, true},
			{"it is in use", quiet(func(l *Inode) { l.KernelUses(true, false, 8) }), 0, Orphan, true},
			{"release", releasing(true), Ask, Orphan, false},
		},
		"a file is closed during its removal to the trash": {
			opened(Linked),
			{"unlink", unlinking(false, 9), 0, Orphan, true},
			{"close", closing(true, true), Release, MaybeFreed, true},
			{"answer", func(l *Inode) Action { return l.MovedToTrash(true, false) }, Release, Trashed, true},
			{"release before the commit", releasing(true), Release, Trashed, true},
			{"release", releasing(false), Forget, Trashed, true},
			free,
			{"forgotten", quiet((*Inode).Forgotten), 0, Trashed, true},
		},
		"a removal is refused": {
			opened(Linked),
			{"unlink", unlinking(false, 9), 0, Orphan, true},
			{"close", closing(true, true), Release, MaybeFreed, true},
			{"answer", quiet((*Inode).UnlinkRefused), 0, Linked, true},
			{"release before the commit", releasing(true), Release, Linked, true},
			{"release", releasing(false), 0, Linked, true},
		},
	} {
		var l Inode
		for _, s := range steps {
			if todo := s.do(&l); todo != s.todo || l.State() != s.state || l.MayOpen() != s.mayOpen {
				t.Errorf("%s, %s: action %d with %+v, want action %d in state %d, openable %v",
					name, s.name, todo, l, s.todo, s.state, s.mayOpen)
			}
		}
	}
}

// An open in the trash does not make the master keep W; one from before the removal does.
func TestKeptOpen(t *testing.T) {
	var l Inode
	l.Open(l.Unheld())
	if l.MovedToTrash(true, false); l.Unheld() {
		t.Error("a file that was open before its removal is not kept open")
	}
	l.Close(false)
	if l.Open(l.Unheld()); !l.Unheld() {
		t.Error("a file that was opened in the trash is kept open")
	}
}
