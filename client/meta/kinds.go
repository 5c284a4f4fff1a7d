package meta

import (
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/wire"
)

// Kind is what there is to know of one kind of change.
type Kind struct {
	Req, Reply func() wire.Message
	Parties    func(wire.Message) []inode.Ino // on which the mount has W when it makes the change at once
	Attrs      bool                           // it changes attributes of one inode, no names
	Untimed    bool                           // it does not say when it happened: the master goes by its own clock
}

// Kinds are the changes that a mount can make before the master knows of them.
var Kinds = map[wire.Kind]Kind{
	wire.KindMake: kindOf[wire.Make, wire.EntryReply](Kind{},
		func(m *wire.Make) []inode.Ino {
			if m.Name == "" {
				return []inode.Ino{m.Ino}
			}
			return []inode.Ino{m.Parent}
		}),
	wire.KindLink: kindOf[wire.Link, wire.EntryReply](Kind{Untimed: true},
		func(m *wire.Link) []inode.Ino { return []inode.Ino{m.Parent, m.Ino} }),
	wire.KindRemove: kindOf[wire.Remove, wire.RemoveReply](Kind{},
		func(m *wire.Remove) []inode.Ino { return []inode.Ino{m.Parent} }),
	wire.KindRename: kindOf[wire.Rename, wire.RenameReply](Kind{},
		func(m *wire.Rename) []inode.Ino { return []inode.Ino{m.Parent, m.NewParent} }),
	wire.KindSetAttr: kindOf[wire.SetAttr, wire.AttrReply](Kind{Attrs: true},
		func(m *wire.SetAttr) []inode.Ino { return []inode.Ino{m.Ino} }),
	wire.KindSetXattr: kindOf[wire.SetXattr, wire.AttrReply](Kind{Attrs: true, Untimed: true},
		func(m *wire.SetXattr) []inode.Ino { return []inode.Ino{m.Ino} }),
	wire.KindRemoveXattr: kindOf[wire.RemoveXattr, wire.AttrReply](Kind{Attrs: true, Untimed: true},
		func(m *wire.RemoveXattr) []inode.Ino { return []inode.Ino{m.Ino} }),
}

func kindOf[M, R any, P interface {
	*M
	wire.Message
}, Q interface {
	*R
	wire.Message
}](k Kind, parties func(P) []inode.Ino) Kind {
	k.Req = func() wire.Message { return P(new(M)) }
	k.Reply = func() wire.Message { return Q(new(R)) }
	k.Parties = func(m wire.Message) []inode.Ino { return parties(m.(P)) }
	return k
}
