package trashkeeper

import (
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// upgrade reports whether an operation that is logged next finds version 2 of the trash. It logs the upgrade as soon
// as all masters can apply it.
func (k *Keeper) upgrade() bool {
	if k.st.Trash().Upgraded() || k.upgrading {
		k.separate()
		return true
	}
	if !k.host.MastersHave(wire.TrashV2) {
		return false
	}
	k.upgrading = true
	k.host.Log(&state.UpgradeTrash{}, func(res state.Result, err error) {
		if k.upgrading = false; err == nil && res.Count > 0 {
			k.cfg.Log.Info("the trash was converted to version 2", "entries", res.Count)
		}
		k.wakeIfIdle()
	})
	k.separate()
	return true
}

// separate has the trash keep tenants apart as soon as all masters can.
func (k *Keeper) separate() {
	if !k.separated && !k.st.Trash().Separated() && k.host.MastersHave(wire.TenantTrash) {
		k.separated = true
		k.host.Log(&state.SeparateTrash{}, func(_ state.Result, err error) { k.separated = err == nil })
	}
}

// Enabled reports whether all masters support some version of the trash.
func (k *Keeper) Enabled() bool { return k.upgrade() || k.host.MastersHave(wire.Trash) }

// AwaitUpgrade reports whether the jobs of tools can run, which need version 2 of the trash. If they cannot, it either
// returns an error or calls retry later.
func (k *Keeper) AwaitUpgrade(retry func()) (ready bool, err error) {
	switch {
	case k.st.Trash().Upgraded() || k.st.TrashTop() == 0:
		return true, nil
	case k.upgrade():
		k.whenIdle(retry)
		return false, nil
	}
	return false, status.Errorf(status.Again, "a master is of an earlier version, or has not been heard of; "+
		"until all are upgraded, use ls, mv and rm in %s", inode.TrashName)
}

// RemoveOp returns the form of a removal that moves the file to the trash, as far as all masters support that. by may
// be nil.
func (k *Keeper) RemoveOp(op *state.Remove, by *wire.Remover) state.Op {
	switch {
	case k.upgrade() && by != nil:
		return &state.DiscardBy{Remove: *op, By: removerOf(by)}
	case k.Enabled():
		return &state.Discard{Remove: *op}
	}
	return op
}

// RenameOp is RemoveOp for the file that a rename replaces.
func (k *Keeper) RenameOp(op *state.Rename, by *wire.Remover) state.Op {
	switch {
	case k.upgrade() && by != nil:
		replace := &state.ReplaceBy{Rename: *op, By: removerOf(by)}
		if op.Flags&state.RenameWhiteout == 0 {
			return replace
		}
		replace.Flags &^= state.RenameWhiteout
		return &state.Whiteout{ReplaceBy: *replace, Gid: by.Gid}
	case k.Enabled():
		return &state.Replace{Rename: *op}
	}
	return op
}

func removerOf(by *wire.Remover) state.Remover {
	return state.Remover{
		Known: true, Uid: by.Uid, Pid: by.Pid, Run: by.Run, Command: by.Command, Cause: by.Cause, Anew: by.Anew,
	}
}
