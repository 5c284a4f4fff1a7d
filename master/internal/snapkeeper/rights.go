package snapkeeper

import (
	"cmp"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/security/access"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
)

// Proof is what the connection of a request has proved.
type Proof uint8

// What is scheduled or held with a KeyedMount or the Key is the administrator's. Only the Key can give it up again:
// root of a mount may be in a container, without a way to the key.
const (
	Credential Proof = iota
	KeyedMount       // a mount has the cluster key
	Key              // the tool itself has it
)

// Request is who asks, and about what.
type Request struct {
	Dir     inode.Ino
	Proof   Proof
	By      string // for events
	Session uint64 // 0: a tool has its own connection
	Owner   string // the credential, if it is that of a mirror
	// Caller returns the process with the rights that it has now, or why its request is no longer allowed.
	Caller func() (*access.Caller, error)
}

func (q *Request) admin() bool { return q.Proof != Credential }

const (
	// maxExtra bounds the snapshots of a root that mounts can keep. With maxKept it stays below state.MaxSnaps, so that
	// they cannot starve the administrator's schedule.
	maxExtra = 512
	// maxTenantRoots bounds the roots in the directory of a credential.
	maxTenantRoots = 256
	// defaultLimit is that of the versions of a root.
	defaultLimit = 10_000_000
)

// caller returns the process of a request, if that is about a directory which can have snapshots.
func (k *Keeper) caller(q *Request) (*access.Caller, error) {
	who, err := q.Caller()
	switch a, _, _ := k.st.Permissions(q.Dir); {
	case err != nil:
		return nil, err
	case q.Dir.ReadOnly() || k.st.InTrash(q.Dir):
		return nil, status.Errorf(status.Invalid, "directories in %s, %s and mirrors have no snapshots of their own; "+
			"name one outside them, or the mirror itself", inode.SnapDirName, inode.TrashName)
	case !k.st.Within(q.Dir, inode.Root):
		return nil, status.NotFound
	case a.Kind != inode.Dir:
		return nil, status.Errorf(status.NotDir, "snapshots are of directories; name the one that has this file")
	}
	return who, nil
}

// reader is caller for a question.
func (k *Keeper) reader(q *Request) (*access.Caller, error) {
	who, err := k.caller(q)
	if err != nil {
		return nil, err
	}
	return who, who.Search(q.Dir)
}

// manager is caller for an order.
func (k *Keeper) manager(q *Request) (*access.Caller, error) {
	who, err := k.caller(q)
	if err == nil && !who.Capable(access.CapSysAdmin) {
		err = status.Errorf(status.Perm, "only root (with CAP_SYS_ADMIN) manages snapshots, on a mount with the cluster "+
			"key or a credential with --admin; ask an administrator, or make a clone with 'varve clone'")
	}
	return who, err
}

// needKey refuses a request that has come through a mount.
func (k *Keeper) needKey(q *Request, why string) error {
	switch q.Proof {
	case Credential:
		return status.Errorf(status.Perm, "%s; ask whoever has the cluster key", why)
	case KeyedMount:
		return status.Errorf(status.Access, "%s, which no mount can overrule; where the cluster key is, give the "+
			"directory as varve:%s", why, k.st.PathOf(q.Dir))
	}
	return nil
}

// sees reports whether a snapshot has a directory, and had it inside the caller's fence.
func (k *Keeper) sees(who *access.Caller, dir inode.Ino, id inode.SnapID) bool {
	s, ok := k.snaps.Get(id)
	if s.Partial || !who.Sees(id) || k.snaps.Covered(dir.In(id)) {
		return false
	}
	if s.Root == dir && (who.Fence == 0 || who.Fence == dir) { // spares a look at its versions
		return true
	}
	return ok && k.st.Within(dir, s.Root) && k.st.Within(dir.In(id), cmp.Or(who.Fence, inode.Root))
}

// own finds a snapshot that was taken of a directory.
func (k *Keeper) own(who *access.Caller, dir inode.Ino, id inode.SnapID) (state.Snap, bool) {
	s, _ := k.snaps.Get(id)
	return s, s.Root == dir && !s.Partial && k.sees(who, dir, id)
}

var errGone = status.Errorf(status.NotFound, "the snapshot has been removed; 'varve snap list' shows the others")

func ofAdminSchedule(s state.Snap) bool { return s.Scheduled && s.Admin }

// isExtra reports whether the administrator's schedule could not remove a snapshot.
func isExtra(s state.Snap) bool { return !ofAdminSchedule(s) && !s.Received || len(s.Holds) > 0 }

func roomForExtra(snaps []state.Snap) error {
	n := 0
	for _, s := range snaps {
		if isExtra(s) {
			n++
		}
	}
	if n >= maxExtra {
		return status.Limitf(status.NoSpace, "through mounts, a directory can get %d snapshots that are held or are not "+
			"of the administrator's schedule; remove or release some", maxExtra)
	}
	return nil
}

// roomForRoot counts the directories that are about to become roots, too.
func (k *Keeper) roomForRoot(q *Request, who *access.Caller) error {
	if q.admin() || q.Owner != "" || k.snaps.IsRoot(q.Dir) {
		return nil
	}
	dirs, n := k.snaps.Roots(), 0
	for dir, r := range k.roots {
		if len(r.wanted)+len(r.orders) > 0 && dir != q.Dir && !k.snaps.IsRoot(dir) {
			dirs = append(dirs, dir)
		}
	}
	for _, dir := range dirs {
		if k.st.Within(dir, cmp.Or(who.Fence, inode.Root)) {
			n++
		}
	}
	if n >= maxTenantRoots {
		return status.Limitf(status.NoSpace, "a credential can have %d directories with snapshots or a schedule; remove "+
			"those of one, or take snapshots of a directory above them", maxTenantRoots)
	}
	return nil
}
