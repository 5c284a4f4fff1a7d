package trashkeeper

import (
	"slices"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/internal/pipeline"
	"github.com/varvefs/varve/master/internal/trash"
	"github.com/varvefs/varve/master/internal/wait"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
)

// filling reports whether a directory has been restored and is not complete yet. Until it is, mounts get no
// capabilities on it, and their requests about it wait.
func (k *Keeper) filling(dir inode.Ino) bool { return dir != 0 && dir == k.st.Trash().Filling() }

// AwaitRestore makes w wait until a directory is complete, if it is being restored.
func (k *Keeper) AwaitRestore(w *wait.Group, dir inode.Ino) {
	if k.filling(dir) {
		k.whenIdle(w.Add())
	}
}

// Grantable returns the part of the wanted capabilities that the trash lets a session have. Names there change without
// a revocation, and files are written only by mounts that had them open when they were removed.
func (k *Keeper) Grantable(session uint64, ino inode.Ino, want inode.Rights) inode.Rights {
	switch {
	case k.filling(ino):
		return 0
	case want&(inode.W|inode.D) != 0 && k.frozen(session, ino):
		return want &^ (inode.W | inode.D)
	}
	return want
}

// CheckWritable refuses a session's change of an inode in the trash.
func (k *Keeper) CheckWritable(session uint64, ino inode.Ino) error {
	if k.frozen(session, ino) {
		return status.Errorf(status.ReadOnly, "inode %d is in the trash", ino)
	}
	return nil
}

// frozen reports whether an inode is in the trash, and neither open in the session nor being written by it.
func (k *Keeper) frozen(session uint64, ino inode.Ino) bool {
	return k.st.InTrash(ino) && !slices.Contains(k.st.Holds(ino), session) && k.host.Held(ino, session)&inode.W == 0
}

// LinkTarget returns the file that gets a name when ino is restored, if ino is a removed hard link; else 0.
func (k *Keeper) LinkTarget(ino inode.Ino) inode.Ino {
	if e, _ := k.st.Trash().Entry(ino); e.Role == state.RemovedLink {
		return e.Target
	}
	return 0
}

// FillLink gives a removed hard link the chunks of its file, so that it can be read. Then it calls retry, or fail.
func (k *Keeper) FillLink(ino inode.Ino, retry func(), fail func(error)) {
	if k.host.InGrace() {
		k.host.Waits().Until(wait.For(wait.GraceOver), retry)
		return
	}
	k.host.Submit(&pipeline.Change{
		Touch: func() []inode.Ino { return appendPresent(nil, k.LinkTarget(ino)) },
		Op: func(pipeline.Pending) (state.Op, error) {
			if t := k.st.Trash(); t.Hollow(ino) && t.Fillable(ino) != status.OK {
				return nil, trash.ErrRemovedLink
			}
			return &state.FillLink{Ino: ino}, nil
		},
		Done: func(state.Result) { retry() },
		Fail: fail,
	})
}

// appendPresent appends the inodes that are not 0.
func appendPresent(list []inode.Ino, inos ...inode.Ino) []inode.Ino {
	for _, ino := range inos {
		if ino != 0 {
			list = append(list, ino)
		}
	}
	return list
}

// Settled reports whether a mount may look at a directory of the trash, and at a name in it. Other mounts first flush
// what they have removed from the directory that this one mirrors, and from its subdirectory of that name. Deeper
// removals they flush by themselves within a few milliseconds.
//
// settled has other mounts flush their changes of one inode, and committed all mounts. If they report false, so does
// Settled, and they see to it that the request is served again.
func (k *Keeper) Settled(dir inode.Ino, name string, committed, settled func(inode.Ino) bool) bool {
	if !k.st.InTrash(dir) {
		return true
	}
	ino, _ := k.st.Lookup(dir, name)
	e, _ := k.st.Trash().Entry(ino)
	if e.Role == state.RemovedLink && k.host.Now().UnixNano()-e.Removed < state.LinkCatchUp && !committed(e.Target) {
		return false // the mount that asks may not have flushed the size of the file either
	}
	mirrored := k.st.Mirrors(dir)
	if mirrored == 0 {
		return true
	}
	if inner, ok := k.st.Lookup(mirrored, name); ok && !settled(inner) {
		return false
	}
	return settled(mirrored)
}

// Shown reports whether inode.TrashName in the root of a mount leads to the trash.
func (k *Keeper) Shown(root inode.Ino) bool {
	_, taken := k.st.Lookup(root, inode.TrashName)
	return k.Enabled() && !taken
}

// Open calls found with the directory that has the trash of a mount's root. It makes that directory if necessary.
func (k *Keeper) Open(root inode.Ino, found func(inode.Ino, error)) {
	if ino := k.st.TrashOf(root); ino != 0 {
		found(ino, nil)
		return
	}
	k.host.Log(&state.Mirror{Of: root}, func(res state.Result, err error) { found(res.Ino, pipeline.Err(&res, err)) })
}
