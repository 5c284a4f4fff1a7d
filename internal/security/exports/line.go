// Package exports reads mfsexports.cfg, and chooses the line under which a mount without a key comes in, as MooseFS
// does. 'varve exports' parses; the master and its state match; a mount derives the key of its password.
//
// The package is pure and owns no state. The state of the master calls Table.Choose and Line.Rule while it applies the
// changelog: a change of what they return needs a switch there.
package exports

import (
	"fmt"
	"strings"

	"github.com/varvefs/varve/codec"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/security/auth"
)

// Limits of a table.
const (
	MaxLines = 4096
	MaxPath  = 1024    // bytes
	MaxBytes = 1 << 20 // of all lines, encoded
)

// MetaPath stands for the removed files, which mfsmount -m mounts.
const MetaPath = "."

// Line is one export.
type Line struct {
	Number    uint32 `json:"line"` // in its file, from 1
	From      Range  `json:"addresses"`
	Path      string `json:"path"` // absolute and clean, or MetaPath
	AllDirs   bool   `json:"alldirs"`
	DynamicIP bool   `json:"dynamic_ip"` // an admitted mount may reconnect from any address
	// Password shows in JSON only as whether there is one.
	Password Verifier    `json:"password"`
	ReadOnly bool        `json:"read_only"`
	Admin    bool        `json:"admin"`
	Root     auth.User   `json:"map_root"`          // the user that root is mapped to
	Others   *auth.User  `json:"map_all,omitempty"` // the user that all others are mapped to; nil: no mapping
	Limits   auth.Limits `json:"limits"`
}

// lineSize is the least that a line takes, encoded.
const lineSize = 100

// Fields encodes or decodes the line. The layout is in the changelog and in images.
func (l *Line) Fields(c *codec.Codec) {
	c.U32(&l.Number)
	l.From.Fields(c)
	c.Str(&l.Path, MaxPath)
	c.Bool(&l.AllDirs)
	c.Bool(&l.DynamicIP)
	l.Password.Fields(c)
	c.Bool(&l.ReadOnly)
	c.Bool(&l.Admin)
	l.Root.Fields(c)
	codec.Optional(c, &l.Others)
	l.Limits.Fields(c)
}

// Rule is what a mount of the directory root may do under the line.
func (l *Line) Rule(root inode.Ino) auth.Rule {
	r := auth.Rule{Root: root, ReadOnly: l.ReadOnly}
	if l.Path == MetaPath {
		r.Limits = new(auth.NoLimits)
		r.Limits.Meta = true
		r.Limits.Disabled = auth.AllOperations &^ (auth.Mkdir | auth.Rename | auth.Move | auth.Unlink)
		return r
	}
	r.Admin = l.Admin
	if l.Others != nil {
		r.MapAll = new(*l.Others)
	}
	if l.Others == nil && l.Root != (auth.User{}) || l.Others != nil && l.Root != *l.Others {
		r.MapRoot = new(l.Root)
	}
	if l.Limits != auth.NoLimits {
		r.Limits = new(l.Limits)
	}
	return r
}

// Stays returns the addresses from which a mount that the line has admitted may reconnect.
func (l *Line) Stays() Range {
	if l.DynamicIP {
		return Everywhere
	}
	return l.From
}

// Options returns the line's options as an exports file has them, without the value of the password.
func (l *Line) Options() string {
	words := []string{"rw"}
	if l.ReadOnly {
		words[0] = "ro"
	}
	add := func(on bool, format string, args ...any) {
		if on {
			words = append(words, fmt.Sprintf(format, args...))
		}
	}
	has, none := &l.Limits, &auth.NoLimits
	add(l.AllDirs, "alldirs")
	add(l.DynamicIP, "dynamicip")
	add(l.Admin, "admin")
	add(l.Path != MetaPath, "maproot=%s", l.Root)
	add(l.Others != nil, "mapall=%s", l.Others)
	add(l.Password.Set(), "password")
	add(has.Umask != 0, "umask=%04o", has.Umask)
	add(has.MinGoal != none.MinGoal, "mingoal=%d", has.MinGoal)
	add(has.MaxGoal != none.MaxGoal, "maxgoal=%d", has.MaxGoal)
	add(has.MinTrash != none.MinTrash, "mintrashtime=%s", FormatTime(has.MinTrash))
	add(has.MaxTrash != none.MaxTrash, "maxtrashtime=%s", FormatTime(has.MaxTrash))
	add(has.Disabled != 0, "disable=%s", strings.Join(has.Disabled.Names(), ":"))
	return strings.Join(words, ",")
}

func (l *Line) String() string { return fmt.Sprintf("%s %s %s", l.From, l.Path, l.Options()) }

// Table is the lines of an exports file, in order. A Table that is shared is immutable.
type Table []Line

// Fields encodes or decodes the table.
func (t *Table) Fields(c *codec.Codec) {
	codec.List(c, (*[]Line)(t), MaxLines, lineSize, func(c *codec.Codec, l *Line) { l.Fields(c) })
}
