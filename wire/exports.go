package wire

import (
	"github.com/varvefs/varve/codec"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/security/exports"
)

// Enrol asks the leader to accept the key of the connection, which a mount has made up, as a credential with the rule
// that the exports give. It is all that a master takes from an unknown key, and only once on a connection. It needs the
// feature Credentials. Reply: WhoReply; unless that says Leads, nothing was done, and another of its masters is to be
// asked. A refusal for good is status.Access.
type Enrol struct {
	Path string    // of the mount's root
	Root inode.Ino // that Path has led to, if the mount has had a session
	Meta bool      // it is a mount of the removed files

	Password exports.Verifier // zero: the mount has none
	Proof    []byte           // of exports.Prove
}

// Kind is KindEnrol.
func (*Enrol) Kind() Kind { return KindEnrol }

// Fields encodes and decodes.
func (m *Enrol) Fields(c *codec.Codec) {
	c.Str(&m.Path, maxText)
	codec.Uint(c, &m.Root)
	c.Bool(&m.Meta)
	m.Password.Fields(c)
	c.Bytes(&m.Proof, 64)
}

// What an operator asks about exports.
const (
	AskExports      = "exports"      // no arguments; ExportList
	AskLoadExports  = "loadexports"  // LoadExportsArgs; LoadExportsReply
	AskCheckExports = "checkexports" // CheckExportsArgs; ExportChoice
)

// ExportList has the exports in the order of their file.
type ExportList struct {
	Cluster string       `json:"cluster"` // for which keys are derived from passwords
	Exports []ExportInfo `json:"exports"`
}

// ExportInfo is a line of the exports.
type ExportInfo struct {
	exports.Line
	Mounts int `json:"mounts"` // sessions under it
}

// LoadExportsArgs replaces the exports.
type LoadExportsArgs struct {
	Table []byte `json:"table"` // an encoded exports.Table: as JSON it would lack the passwords
}

// LoadExportsReply says what new exports have done.
type LoadExportsReply struct {
	Lines     int      `json:"lines"`
	Changed   int      `json:"changed_mounts"`
	LockedOut int      `json:"locked_out_mounts"`
	Warnings  []string `json:"warnings"`
}

// CheckExportsArgs describes a mount.
type CheckExportsArgs struct {
	Address  string `json:"address"`
	Path     string `json:"path"`               // or exports.MetaPath
	Password []byte `json:"password,omitempty"` // its exports.Verifier
}

// ExportChoice says whether a mount would come in.
type ExportChoice struct {
	Export  *exports.Line `json:"export"`            // that admits it; nil: none
	Refusal string        `json:"refusal,omitempty"` // why it would not
	Steps   []string      `json:"steps"`             // what each line for its address does to the choice
}
