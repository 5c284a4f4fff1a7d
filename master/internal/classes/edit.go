package classes

import (
	"cmp"
	"errors"
	"math"
	"strings"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/data/class"
	"github.com/varvefs/varve/internal/security/access"
	"github.com/varvefs/varve/master/internal/pipeline"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// IsAdmin reports whether a caller may give and take classes that are for administrators only.
func IsAdmin(who *access.Caller) bool { return who.Capable(access.CapSysAdmin) }

// MayUse returns an error if one of the classes is for administrators only, and the caller is none.
func MayUse(who *access.Caller, list ...*state.StorageClass) error {
	for _, c := range list {
		if c.AdminOnly && !IsAdmin(who) {
			return status.Errorf(status.Perm, "class %q is admin-only, so only root (with CAP_SYS_ADMIN) may give it, "+
				"take it away or archive its files; ask an administrator", c.Name)
		}
	}
	return nil
}

// ownsCluster reports whether a caller has the cluster key, or is root on a mount of the whole file system.
func ownsCluster(who *access.Caller) bool { return IsAdmin(who) && who.Top() == inode.Root }

// Edit answers wire.AskEditClass. The table is that of the whole cluster, so root on a mount of a part may not.
func (m *Manager) Edit(who *access.Caller, args *wire.EditClassArgs, once pipeline.Request, answer func(*wire.ClassInfo, error)) {
	if !ownsCluster(who) {
		answer(nil, status.Errorf(status.Perm,
			"classes are changed with the cluster key, or by root on a mount of the whole file system"))
		return
	}
	m.edits = append(m.edits, func() {
		m.edit(args, once, func(info *wire.ClassInfo, err error) {
			answer(info, err)
			if m.edits = m.edits[1:]; len(m.edits) > 0 {
				m.host.Later(m.edits[0])
			}
		})
	})
	if len(m.edits) == 1 {
		m.edits[0]()
	}
}

func (m *Manager) edit(args *wire.EditClassArgs, once pipeline.Request, answer func(*wire.ClassInfo, error)) {
	if res, ok := once.Executed(m.st); ok {
		info := wire.ClassInfo{Name: cmp.Or(args.To, args.Name)}
		if c := m.table.Find(info.Name); c != nil {
			info = m.info(c, m.use()[c.Number])
		}
		answer(&info, pipeline.Err(&res, nil))
		return
	}
	if args.Action == wire.ClassRemove {
		m.remove(args.Name, once, answer)
		return
	}
	def, err := m.define(args)
	if err == nil {
		err = m.checkCodes(&def)
	}
	if err != nil {
		answer(nil, err)
		return
	}
	old := m.table.Get(def.Number)
	once.Log(m.host, &state.SetClass{Def: def}, func(res state.Result, err error) {
		if err := pipeline.Err(&res, err); err != nil {
			answer(nil, err)
			return
		}
		c := m.table.Get(def.Number)
		if old != nil && old.Policy(class.Keep).Copies() != c.Policy(class.Keep).Copies() {
			m.revokeWrites(c)
		}
		info := m.info(c, m.use()[c.Number])
		answer(&info, nil)
	})
}

// Event describes an edit that has succeeded with an answer.
func Event(args *wire.EditClassArgs, c *wire.ClassInfo) wire.Event {
	rules := make([]string, 0, len(c.States))
	for _, s := range c.States {
		rules = append(rules, s.State+": "+s.Rule)
	}
	e := wire.Event{Kind: wire.EventClassChanged, Subject: c.Name, Text: strings.Join(rules, "; ")}
	switch args.Action {
	case wire.ClassCreate, wire.ClassCopy:
		e.Kind = wire.EventClassCreated
	case wire.ClassRemove:
		e.Kind = wire.EventClassRemoved
	case wire.ClassRename:
		e.Text = "renamed from " + args.Name
	}
	return e
}

// revokeWrites makes mounts learn the new goal of a class before they write on: they charge quotas by it.
func (m *Manager) revokeWrites(c *state.StorageClass) {
	for _, ino := range m.host.Writable() {
		if m.table.Of(ino) == c {
			m.host.Revoke(nil, ino, inode.R|inode.W)
		}
	}
}

// define returns the definition that an edit leads to.
func (m *Manager) define(args *wire.EditClassArgs) (def state.ClassDef, err error) {
	var old *state.StorageClass
	switch args.Action {
	case wire.ClassCreate:
		def = state.ClassDef{ArchiveAfter: defaultArchiveAfter, ArchiveBy: state.ByMtime}
		if err := update(&def, &args.Update); err != nil {
			return def, err
		}
		return m.added(def, args.Name)
	case wire.ClassCopy:
		if old, err = m.Find(args.Name); err != nil {
			return def, err
		}
		if def = old.ClassDef; !old.Named() {
			def.ArchiveAfter = defaultArchiveAfter
		}
		return m.added(def, args.To)
	case wire.ClassChange, wire.ClassRename:
		if old, err = m.findNamed(args.Name); err != nil {
			return def, err
		}
		if def = old.ClassDef; args.Action == wire.ClassRename {
			def.Name = args.To
			return def, m.checkNewName(args.To)
		}
		err = update(&def, &args.Update)
		return def, err
	}
	return def, status.Errorf(status.Unsupported, "action %q on a class", args.Action)
}

// checkCodes refuses a new rule with an erasure code while a version is there that could not read its chunks.
func (m *Manager) checkCodes(def *state.ClassDef) error {
	old := m.table.Get(def.Number)
	for in, text := range def.Rules {
		rule, err := class.Parse(text)
		if err != nil || !rule.Code().Coded() || old != nil && old.Rules[in] == text {
			continue
		}
		if lacking, ok := errors.AsType[*status.Error](m.host.CodingLacks()); ok {
			// Not Unsupported, which tools take for a master without classes.
			return status.Errorf(status.Invalid, "%v cannot be used yet: %s", rule.Code(), lacking.Detail)
		}
	}
	return nil
}

// added gives a definition a new name and the lowest free number.
func (m *Manager) added(def state.ClassDef, name string) (state.ClassDef, error) {
	if err := m.checkNewName(name); err != nil {
		return def, err
	}
	for n := state.FirstNamedClass; n <= math.MaxUint8; n++ {
		if m.table.Get(uint8(n)) == nil {
			def.Number, def.Name = uint8(n), name
			return def, nil
		}
	}
	return def, status.Limitf(status.NoSpace, "there are %d classes, and no more are possible: remove one first",
		math.MaxUint8)
}

func (m *Manager) checkNewName(name string) error {
	if m.table.Find(name) != nil {
		return status.Errorf(status.Exists, "there is a class %q already", name)
	}
	if err := state.CheckClassName(name); err != nil {
		return status.Errorf(status.Invalid, "%v", err)
	}
	return nil
}

// findNamed is Find for a class that is to change.
func (m *Manager) findNamed(name string) (*state.StorageClass, error) {
	c, err := m.Find(name)
	if err == nil && !c.Named() {
		return nil, status.Errorf(status.Perm,
			"the classes 1 to 9 always mean so many copies, and cannot be changed or removed: create another one")
	}
	return c, err
}

func (m *Manager) remove(name string, once pipeline.Request, answer func(*wire.ClassInfo, error)) {
	c, err := m.findNamed(name)
	if err != nil {
		answer(nil, err)
		return
	}
	once.Log(m.host, &state.RemoveClass{Number: c.Number}, func(res state.Result, err error) {
		switch err = pipeline.Err(&res, err); {
		case res.Code == status.Busy:
			answer(nil, m.inUse(c))
		case err != nil:
			answer(nil, err)
		default:
			info := m.info(c, state.Counters{})
			answer(&info, nil)
		}
	})
}

// inUse says why a class cannot be removed.
func (m *Manager) inUse(c *state.StorageClass) error {
	switch use := m.table.Use(c.Number); {
	case use.Living > 0:
		return status.Errorf(status.Busy, "class %q is in use by %d files and directories: give them another one first",
			c.Name, use.Living)
	case use.Trashed > 0:
		return status.Errorf(status.Busy, "class %q is in use by %d entries of the trash: purge them "+
			"('varve trash purge'), or wait until they expire", c.Name, use.Trashed)
	case use.Open > 0:
		return status.Errorf(status.Busy, "class %q is in use by %d removed files that are still open: "+
			"try again when they are closed", c.Name, use.Open)
	}
	if n := state.SnapsOf(m.st).VersionsOfClass(c.Number); n > 0 {
		return status.Errorf(status.Busy, "class %q is in use by %d files and directories in snapshots: remove those "+
			"('varve snap remove'), or wait until their schedule does", c.Name, n)
	}
	return status.Errorf(status.Busy, "no class can be removed while a clone is being made: try again after it")
}
