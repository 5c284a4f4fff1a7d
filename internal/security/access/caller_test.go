package access

import (
	"fmt"
	"slices"
	"testing"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
)

type entry struct {
	inode.Attr
	list    inode.ACL
	parents []inode.Ino
}

type tree map[inode.Ino]entry

func (t tree) Permissions(ino inode.Ino) (inode.Attr, inode.ACL, bool) {
	e, ok := t[ino]
	return e.Attr, e.list, ok
}

func (t tree) ParentOf(ino inode.Ino) inode.Ino {
	if len(t[ino].parents) == 0 {
		return 0
	}
	return t[ino].parents[0]
}

func (tree) Entrance(_, _ inode.Ino) inode.Ino { return 0 }

func (t tree) Names(ino inode.Ino, fn func(inode.Ino, string)) {
	for _, dir := range t[ino].parents {
		fn(dir, "")
	}
}

func (t tree) add(kind inode.Kind, mode, uid uint32, flags inode.Extra, parents ...inode.Ino) inode.Ino {
	ino := inode.Ino(len(t) + 1)
	t[ino] = entry{Attr: inode.Attr{Ino: ino, Kind: kind, Mode: mode, Uid: uid, Gid: uid, Extra: flags}, parents: parents}
	return ino
}

func TestRules(t *testing.T) {
	fs := tree{}
	root := fs.add(inode.Dir, 0o755, 0, 0, inode.Root)
	private := fs.add(inode.Dir, 0o700, 1, 0, root)
	behind := fs.add(inode.Dir, 0o777, 1, 0, private)
	tmp := fs.add(inode.Dir, 0o1777, 0, 0, root)
	open := fs.add(inode.Dir, 0o777, 0, 0, root)
	logs := fs.add(inode.Dir, 0o777, 0, inode.AppendOnly, root)
	frozen := fs.add(inode.Dir, 0o777, 0, inode.Immutable, root)
	linked := fs.add(inode.File, 0o644, 1, 0, private, tmp)
	secret := fs.add(inode.File, 0o600, 1, 0, behind)
	kept := fs.add(inode.File, 0o666, 1, inode.Undeletable, open)
	grows := fs.add(inode.File, 0o666, 1, inode.AppendOnly, open)
	anybodys := fs.add(inode.File, 0o600, 1, inode.NoOwner, tmp)
	closed := fs.add(inode.Dir, 0o755, 1, 0, open)
	orphan := fs.add(inode.File, 0o666, 1, 0)
	listed := fs.add(inode.File, 0o640, 1, 0, open)
	e := fs[listed]
	e.list = inode.ACL{
		{Tag: inode.ACLUserObj, Perm: 6}, {Tag: inode.ACLUser, Perm: 6, ID: 0}, {Tag: inode.ACLUser, Perm: 6, ID: 2},
		{Tag: inode.ACLGroupObj}, {Tag: inode.ACLMask, Perm: 4}, {Tag: inode.ACLOther},
	}
	fs[listed] = e

	ann := &Caller{Tree: fs, Actor: Actor{Cred: inode.Cred{Uid: 1, Gid: 1}}}
	bob := &Caller{Tree: fs, Actor: Actor{Cred: inode.Cred{Uid: 2, Gid: 2}}}
	tenant := &Caller{Tree: fs, Actor: Actor{Cred: bob.Cred}, Root: behind}
	super := &Caller{Tree: fs}
	confined := &Caller{Tree: fs, Actor: Actor{Dropped: ^Capabilities(0)}}
	reader := &Caller{Tree: fs, ReadOnly: true}
	for name, c := range map[string]struct{ got, want error }{
		"own way":                 {ann.Reach(secret), nil},
		"behind 0700":             {bob.Reach(secret), status.Access},
		"0700 itself":             {bob.Reach(private), nil},
		"into 0700":               {bob.Enter(private), status.Access},
		"by the second name":      {bob.Reach(linked), nil},
		"no name":                 {super.Reach(orphan), status.NotFound},
		"mount below 0700":        {tenant.Reach(secret), nil},
		"outside the mount":       {tenant.Reach(linked), status.NotFound},
		"above the mount":         {tenant.Enter(root), status.NotFound},
		"read":                    {bob.Read(secret), status.Access},
		"read by list":            {bob.Read(listed), nil},
		"write under the mask":    {bob.Write(listed, false), status.Access},
		"append":                  {bob.Write(grows, true), nil},
		"overwrite append-only":   {super.Write(grows, false), status.Perm},
		"add":                     {bob.Add(root), status.Access},
		"add to append-only":      {bob.Add(logs), nil},
		"add to immutable":        {super.Add(frozen), status.Perm},
		"add read-only":           {reader.Add(open), status.ReadOnly},
		"sticky, own":             {ann.Remove(tmp, linked), nil},
		"sticky, another's":       {bob.Remove(tmp, linked), status.Perm},
		"sticky, without owner":   {bob.Remove(tmp, anybodys), nil},
		"out of append-only":      {super.Remove(logs, linked), status.Perm},
		"undeletable":             {super.Remove(open, kept), status.Perm},
		"move undeletable":        {bob.Move(open, kept, tmp), nil},
		"move append-only":        {bob.Move(open, grows, tmp), status.Perm},
		"rename another's dir":    {bob.Move(open, closed, open), nil},
		"move another's dir":      {bob.Move(open, closed, tmp), status.Access},
		"device":                  {bob.Make(inode.BlockDev), status.Perm},
		"fifo":                    {bob.Make(inode.FIFO), nil},
		"root's device":           {super.Make(inode.CharDev), nil},
		"own":                     {bob.Own(linked), status.Perm},
		"confined root, device":   {confined.Make(inode.CharDev), status.Perm},
		"confined root, read":     {confined.Read(secret), status.Access},
		"confined root, own dir":  {confined.Add(root), nil},
		"confined root, by list":  {confined.Read(listed), nil},
		"confined root, no owner": {confined.Read(anybodys), status.Access},
	} {
		if c.got != c.want {
			t.Errorf("%s: %v, want %v", name, c.got, c.want)
		}
	}
}

// numbered names each directory by its number.
type numbered struct{}

func (numbered) PathOf(ino inode.Ino) string { return fmt.Sprintf("/%d", uint64(ino)) }

func TestInspectAndPaths(t *testing.T) {
	fs := tree{}
	root := fs.add(inode.Dir, 0o755, 0, 0, inode.Root)
	private := fs.add(inode.Dir, 0o700, 1, 0, root)
	public := fs.add(inode.Dir, 0o755, 1, 0, root)
	file := fs.add(inode.File, 0, 1, 0, private, public)
	for uid, want := range map[uint32]struct {
		inspect error
		paths   []string
	}{1: {nil, []string{"/2/", "/3/"}}, 2: {status.Access, []string{"/3/"}}} {
		c := &Caller{Tree: fs, Actor: Actor{Cred: inode.Cred{Uid: uid, Gid: uid}}}
		err, paths := c.Inspect(file), c.Paths(numbered{}, file, 9)
		if err != want.inspect || !slices.Equal(paths, want.paths) {
			t.Errorf("user %d: %v and %q, want %v", uid, err, paths, want)
		}
	}
}
