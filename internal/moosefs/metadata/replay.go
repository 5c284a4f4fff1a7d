package metadata

import (
	"errors"
	"fmt"
)

// ErrMisfit is for a line that does not follow from the tree, or whose results are other than those of its replay.
var ErrMisfit = errors.New("does not fit the metadata before it")

// replay is the application of one line.
type replay struct {
	*Tree
	*Line
	now    uint32
	misfit bool
}

// operation is a row of operations.
type operation struct {
	apply func(*replay) // nil: it changes nothing that a Tree has
	inert bool          // it changes nothing that a mount shows, but for access times
}

var operations = map[string]operation{
	"CREATE": {apply: (*replay).create}, "SYMLINK": {apply: (*replay).symlink}, "LINK": {apply: (*replay).hardLink},
	"UNLINK": {apply: (*replay).remove}, "MOVE": {apply: (*replay).move}, "SNAPSHOT": {apply: (*replay).snapshot},
	"UNDEL": {apply: (*replay).undelete},

	"WRITE": {apply: (*replay).write}, "TRUNC": {apply: (*replay).truncate}, "UNLOCK": {apply: (*replay).unlock},
	"LENGTH": {apply: (*replay).length}, "APPEND": {apply: (*replay).appendChunks}, "REPAIR": {apply: (*replay).repair},
	"ROLLBACK": {apply: (*replay).rollback}, "SETFILECHUNK": {apply: (*replay).setFileChunk}, "SETVERSION": {},

	"ATTR": {apply: (*replay).attr}, "AMTIME": {apply: (*replay).times}, "SETXATTR": {apply: (*replay).xattr},
	"SETACL": {apply: (*replay).acl}, "SETSCLASS": {apply: (*replay).setClass}, "SETEATTR": {apply: (*replay).setFlags},
	"SETTRASHTIME": {apply: (*replay).setTrashTime}, "QUOTA": {apply: (*replay).quota}, "ARCHCHG": {apply: (*replay).archive},

	"SCSET": {apply: (*replay).defineClass}, "SCDUP": {apply: (*replay).copyClass}, "SCREN": {apply: (*replay).renameClass},
	"SCDEL": {apply: (*replay).deleteClass}, "SETMETAID": {apply: (*replay).setCluster},

	"ACCESS": {(*replay).access, true}, "SETPATH": {(*replay).setPath, true}, "PURGE": {(*replay).purge, true},
	"EMPTYTRASH": {(*replay).emptyTrash, true}, "EMPTYSUSTAINED": {(*replay).emptySustained, true},
	"FREEINODES": {(*replay).freeInodes, true},
	"ACQUIRE":    {func(r *replay) { r.acquire(r.args.u32(), Ino(r.args.u32())) }, true},
	"RELEASE":    {func(r *replay) { r.release(r.args.u32(), Ino(r.args.u32())) }, true},
	"SESDEL":     {func(r *replay) { r.endSession(r.args.u32()) }, true},
	"SESADD":     {func(r *replay) { r.setSession(r.results.u32()) }, true},
	"SESCHANGED": {func(r *replay) { r.setSession(r.args.u32()) }, true}, "SESDISCONNECTED": {inert: true},
	"FLOCK": {inert: true}, "POSIXLOCK": {inert: true}, "CSDBOP": {inert: true}, "CHUNKADD": {inert: true},
	"CHUNKDEL": {inert: true}, "RENUMERATEEDGES": {inert: true},
}

// Inert reports whether the line changes nothing that a mount shows, but for access times.
func (l Line) Inert() bool { return operations[string(l.Op)].inert }

// Times returns what an AMTIME sets beside the access time: a mount logs that for reads, too. Otherwise ino is 0.
func (l Line) Times() (ino Ino, mtime, ctime uint32) {
	if string(l.Op) != "AMTIME" {
		return 0, 0, 0
	}
	ino, _ = Ino(l.args.u32()), l.args.u32()
	return ino, l.args.u32(), l.args.u32()
}

// Apply replays the line that has the tree's Version. After an error the tree is of no use.
func (t *Tree) Apply(l Line) error {
	op, known := operations[string(l.Op)]
	if !known {
		return fmt.Errorf("the operation %.40q of change %d %w", l.Op, l.Version, ErrUnknown)
	}
	r := replay{Tree: t, Line: &l, now: l.Time, misfit: l.Version != t.Version}
	if t.Time, t.Replayed = l.Time, true; op.apply != nil && !r.misfit {
		op.apply(&r)
	}
	switch t.Version++; {
	case l.args.bad || l.results.bad:
		return fmt.Errorf("the line %.200q %w", l.text, ErrDamaged)
	case r.misfit || t.edges.full() || t.chunks.full():
		return fmt.Errorf("the line %.200q %w", l.text, ErrMisfit)
	}
	return nil
}

// expect notes a misfit unless holds, and reports whether all is well so far.
func (r *replay) expect(holds bool) bool {
	r.misfit = r.misfit || !holds
	return !r.misfit && !r.args.bad && !r.results.bad
}

// inode reads the number of one that must exist. If it does not, the node belongs to no tree.
func (r *replay) inode() (Ino, *node) {
	ino := Ino(r.args.u32())
	if !r.expect(r.Attr(ino).Kind != 0) {
		return 0, &node{}
	}
	return ino, r.node(ino)
}

func (r *replay) setCluster() {
	r.Cluster = r.args.u64()
	if root := r.node(Root); root.Ctime == 0 {
		root.Atime, root.Mtime, root.Ctime = r.now, r.now, r.now
	}
}

func (r *replay) setSession(id uint32) {
	r.args.skip(2)
	s := Session{ReadOnly: r.args.u8()&sessionReadOnly != 0}
	r.args.skip(10)
	s.IP, s.MountPoint = r.args.u32(), string(r.args.bytes())
	r.Sessions[id] = s
}

func (r *replay) defineClass() {
	c := Class{Name: string(r.args.bytes())}
	r.args.skip(1)
	var counts [3]uint8
	for i := range counts { // W2,K2,A1
		if field := r.args.next(); r.expect(len(field) == 2) {
			counts[i] = field[1] - '0'
		}
	}
	c.mode, c.archiveDays, c.adminOnly = r.args.u8(), r.args.u16(), r.args.flag()
	if r.expect(c.readLabels(counts, r.args.u32)) {
		r.Classes[r.results.u8()] = c
	}
}

// class returns the one that the first argument and the first result name.
func (r *replay) class() (uint8, Class) {
	id := r.results.u8()
	c, known := r.Classes[id]
	r.expect(known && c.Name == string(r.args.bytes()))
	return id, c
}

func (r *replay) copyClass() {
	_, c := r.class()
	c.Name = string(r.args.bytes())
	r.Classes[r.results.u8()] = c
}

func (r *replay) renameClass() {
	id, c := r.class()
	c.Name = string(r.args.bytes())
	r.Classes[id] = c
}

func (r *replay) deleteClass() {
	id, _ := r.class()
	delete(r.Classes, id)
}
