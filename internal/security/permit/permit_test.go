package permit

import (
	"math/rand/v2"
	"testing"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/security/access"
	"github.com/varvefs/varve/internal/security/auth"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// tree has the same names in every directory: that of inode n is the letter n.
type tree map[inode.Ino]access.Inode

func (t tree) Permissions(ino inode.Ino) (inode.Attr, inode.ACL, bool) {
	n, ok := t[ino]
	return n.Attr, n.ACL, ok
}

func (t tree) Lookup(_ inode.Ino, name string) (inode.Ino, bool) {
	_, ok := t[inode.Ino(name[0])]
	return inode.Ino(name[0]), ok
}

func node(kind inode.Kind, mode, uid, gid uint32, list ...inode.ACLEntry) access.Inode {
	return access.Inode{Attr: inode.Attr{Kind: kind, Mode: mode, Uid: uid, Gid: gid}, ACL: list}
}

var user = auth.User{Uid: 500, Gid: 50}

// judges are a process of the user, the bound of --map-all to him, and that of --map-root.
func judges(t Tree) [3]*Judge {
	all, _ := (&auth.Rule{MapAll: &user}).Bound()
	root, _ := (&auth.Rule{MapRoot: &user}).Bound()
	return [3]*Judge{For(auth.Actor{User: user}, t), For(all, t), For(root, t)}
}

func TestCheck(t *testing.T) {
	files := tree{
		'R': node(inode.Dir, 0o755, 0, 0), 'P': node(inode.Dir, 0o700, 0, 0), 'T': node(inode.Dir, 0o1777, 0, 0),
		'G': node(inode.Dir, 0o2777, 0, 0), 'M': node(inode.Dir, 0o555, 500, 50), 'O': node(inode.Dir, 0o700, 7, 7),
		'r': node(inode.File, 0o644, 0, 0), 's': node(inode.File, 0o600, 0, 0), 'x': node(inode.File, 0o711, 0, 0),
		'w': node(inode.File, 0o4666, 0, 0), 'm': node(inode.File, 0o444, 500, 0), 'o': node(inode.File, 0o600, 7, 7),
		'g': node(inode.File, 0o640, 0, 50),
		'a': node(inode.File, 0o640, 0, 0, inode.ACLEntry{Tag: inode.ACLUser, ID: 500, Perm: 6},
			inode.ACLEntry{Tag: inode.ACLMask, Perm: 4}),
	}
	mk := func(dir inode.Ino, kind inode.Kind, mode, uid, gid uint32) wire.Message {
		return &wire.Make{Parent: dir, What: kind, Mode: mode, Uid: uid, Gid: gid}
	}
	// For the three judges: . is allowed, A EACCES, P EPERM, N ENODATA.
	for name, c := range map[string]struct {
		req  wire.Message
		want string
	}{
		"search root's own":    {&wire.Lookup{Parent: 'P'}, "AAA"},
		"search another's":     {&wire.Lookup{Parent: 'O'}, "AA."},
		"whiteout":             {&wire.Rename{Parent: 'G', Name: "m", NewParent: 'G', NewName: "z", Flags: wire.RenameWhiteout}, "PPP"},
		"clear suid":           {&wire.SetAttr{Ino: 'w', Valid: wire.SetMode, Mode: 0o777, ClearIDs: true}, "..."},
		"list":                 {&wire.ReadDir{Ino: 'R'}, "..."},
		"list root's own":      {&wire.ReadDir{Ino: 'P'}, "AAA"},
		"read root's own":      {&wire.Layout{Ino: 's'}, "AAA"},
		"execute":              {&wire.Layout{Ino: 'x'}, "..."},
		"read by group":        {&wire.Layout{Ino: 'g'}, "..."},
		"read by list":         {&wire.Layout{Ino: 'a'}, "..."},
		"write above the mask": {&wire.SetAttr{Ino: 'a', Valid: wire.SetSize}, "AAA"},
		"write own 0444":       {&wire.SetAttr{Ino: 'm', Valid: wire.SetSize}, "A.."},
		"make":                 {mk('T', inode.File, 0o6755, 500, 50), "..."},
		"make in root's":       {mk('R', inode.File, 0o644, 500, 50), "AAA"},
		"make in own 0555":     {mk('M', inode.FIFO, 0o644, 500, 50), "A.."},
		"make for root":        {mk('T', inode.File, 0o644, 0, 50), "PPP"},
		"make for group 0":     {mk('T', inode.File, 0o644, 500, 0), "PPP"},
		"make for another":     {mk('T', inode.File, 0o644, 7, 7), "PP."},
		"make a device":        {mk('T', inode.BlockDev, 0o666, 500, 50), "PPP"},
		"make sgid of group 0": {mk('G', inode.File, 0o2755, 500, 50), "PPP"},
		"make in an unborn":    {mk('?', inode.Dir, 0o2755, 500, 50), "..."},
		"chown":                {&wire.SetAttr{Ino: 'm', Valid: wire.SetUid, Uid: 7}, "PPP"},
		"chown to oneself":     {&wire.SetAttr{Ino: 'm', Valid: wire.SetUid | wire.SetGid, Uid: 500}, "..."},
		"chown an unborn":      {&wire.SetAttr{Ino: '?', Valid: wire.SetUid}, "PPP"},
		"chgrp to one's own":   {&wire.SetAttr{Ino: 'm', Valid: wire.SetGid, Gid: 50}, "..."},
		"chgrp to another":     {&wire.SetAttr{Ino: 'm', Valid: wire.SetGid, Gid: 7}, "PP."},
		"chgrp to 0":           {&wire.SetAttr{Ino: 'M', Valid: wire.SetGid}, "PPP"},
		"chmod root's":         {&wire.SetAttr{Ino: 'w', Valid: wire.SetMode, Mode: 0o4777}, "PPP"},
		"suid goes by a write": {&wire.SetAttr{Ino: 'w', Valid: wire.SetMode | wire.SetKill, Mode: 0o666}, "..."},
		"sgid of group 0":      {&wire.SetAttr{Ino: 'm', Valid: wire.SetMode, Mode: 0o2755}, "PPP"},
		"touch":                {&wire.SetAttr{Ino: 'w', Valid: wire.SetAtimeNow | wire.SetMtimeNow}, "..."},
		"touch root's":         {&wire.SetAttr{Ino: 'r', Valid: wire.SetAtimeNow | wire.SetMtimeNow}, "AAA"},
		"set a time":           {&wire.SetAttr{Ino: 'w', Valid: wire.SetMtime}, "P.."},
		"set a goal":           {&wire.SetAttr{Ino: 'w', Valid: wire.SetGoal}, "PPP"},
		"remove in root's":     {&wire.Remove{Parent: 'R', Name: "m"}, "AAA"},
		"sticky, root's":       {&wire.Remove{Parent: 'T', Name: "w"}, "PPP"},
		"sticky, another's":    {&wire.Remove{Parent: 'T', Name: "o"}, "PP."},
		"sticky, own":          {&wire.Remove{Parent: 'T', Name: "m"}, "..."},
		"replace in sticky":    {&wire.Rename{Parent: 'G', Name: "m", NewParent: 'T', NewName: "r"}, "PPP"},
		"rename root's dir":    {&wire.Rename{Parent: 'G', Name: "R", NewParent: 'G', NewName: "?"}, "..."},
		"move root's dir":      {&wire.Rename{Parent: 'G', Name: "R", NewParent: 'T', NewName: "?"}, "AAA"},
		"exchange with it": {
			&wire.Rename{Parent: 'T', Name: "m", NewParent: 'G', NewName: "R", Flags: wire.RenameExchange}, "AAA",
		},
		"link own":            {&wire.Link{Ino: 'm', Parent: 'T'}, "..."},
		"link suid root":      {&wire.Link{Ino: 'w', Parent: 'T'}, "PPP"},
		"file capabilities":   {&wire.SetXattr{Ino: 'm', Name: inode.XattrCaps}, "PPP"},
		"they go by a write":  {&wire.RemoveXattr{Ino: 'w', Name: inode.XattrCaps}, "..."},
		"set trusted":         {&wire.SetXattr{Ino: 'm', Name: "trusted.a"}, "PPP"},
		"get trusted":         {&wire.GetXattr{Ino: 'm', Name: "trusted.a"}, "NNN"},
		"set user":            {&wire.SetXattr{Ino: 'w', Name: "user.a"}, "..."},
		"set user, sticky":    {&wire.SetXattr{Ino: 'T', Name: "user.a"}, "PPP"},
		"get user of root's":  {&wire.GetXattr{Ino: 's', Name: "user.a"}, "AAA"},
		"own list":            {&wire.SetXattr{Ino: 'm', Name: inode.XattrAccess}, "..."},
		"the list of another": {&wire.RemoveXattr{Ino: 'w', Name: inode.XattrAccess}, "PPP"},
	} {
		got := ""
		for _, j := range judges(files) {
			got += map[error]string{nil: ".", status.Access: "A", status.Perm: "P", status.NoAttr: "N"}[j.Check(c.req)]
		}
		if got != c.want {
			t.Errorf("%s: %s, want %s", name, got, c.want)
		}
	}
}

// TestBoundsAreWider: what a mapped process may do, the bound of its rule allows; and what --map-all allows, --map-root
// does, so that a mount can go by the one while the master has the other.
func TestBoundsAreWider(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	uid := func() uint32 { return []uint32{0, 7, 500}[r.IntN(3)] }
	gid := func() uint32 { return []uint32{0, 7, 50}[r.IntN(3)] }
	name := func() string { return []string{"user.a", "trusted.a", inode.XattrCaps, inode.XattrAccess}[r.IntN(4)] }
	for range 5000 {
		kind, mode := []inode.Kind{inode.File, inode.Dir}[r.IntN(2)], r.Uint32N(0o10000)
		files := tree{'d': node(inode.Dir, r.Uint32N(0o10000), uid(), gid()), 'f': node(kind, mode, uid(), gid())}
		for _, req := range []wire.Message{
			&wire.Lookup{Parent: 'd'}, &wire.ReadDir{Ino: 'd'}, &wire.Layout{Ino: 'f'},
			&wire.Make{Parent: 'd', What: kind, Mode: mode, Uid: uid(), Gid: gid()},
			&wire.SetAttr{Ino: 'f', Valid: r.Uint32() & r.Uint32(), Mode: mode & r.Uint32(), Uid: uid(), Gid: gid()},
			&wire.Link{Ino: 'f', Parent: 'd'}, &wire.Remove{Parent: 'd', Name: "f"},
			&wire.Rename{Parent: 'd', Name: "f", NewParent: '?', NewName: "?"},
			&wire.SetXattr{Ino: 'f', Name: name()}, &wire.RemoveXattr{Ino: 'f', Name: name()},
		} {
			allowed := false
			for i, j := range judges(files) {
				err := j.Check(req)
				if allowed && err != nil {
					t.Fatalf("judge %d refuses %T %+v in %+v: %v", i, req, req, files, err)
				}
				allowed = err == nil
			}
		}
	}
}

// An export may map root to one user, and all others to another. Both are within its bound, and are mapped only once.
func TestTwoMappedUsers(t *testing.T) {
	root, others := auth.User{Uid: 5, Gid: 6}, auth.User{Uid: 7}
	r := &auth.Rule{MapRoot: &root, MapAll: &others}
	who, limited := r.Bound()
	bound := For(who, Empty{})
	for uid, want := range map[uint32]auth.User{0: root, 1000: others} {
		as, _ := r.Map(uid, uid)
		again, _ := r.Remap(as.Uid, as.Gid)
		dir, made := bound.Unborn(), inode.Attr{Kind: inode.File, Uid: as.Uid, Gid: as.Gid}
		if err := bound.MayMake(&dir, &made); as != want || again != want || !limited || err != nil {
			t.Errorf("%d counts as %v, then as %v: %v", uid, as, again, err)
		}
	}
}
