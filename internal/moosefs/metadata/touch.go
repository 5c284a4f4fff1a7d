package metadata

import "bytes"

// Touch is what a line may have changed of all that an import keeps, but for access times.
type Touch struct {
	Inodes [3]Ino // 0: none
	Ctime  uint32 // that they have got; 0: the line does not say
	Placed Ino    // is new, or was moved

	Below Ino    // it and all below it
	Dir   Ino    // with Name: all that is there now, and below it
	Name  []byte // refers to the line

	AnyDir bool // may have got a name, or been made
	All    bool
}

// Empty reports whether nothing is touched.
func (t *Touch) Empty() bool { return t.Inodes[0] == 0 && t.Below == 0 && !t.AnyDir && !t.All }

const (
	modeRecursive  = 4
	renameExchange = 1
	lockSeconds    = 120
)

// Known reports whether the line has an operation of MooseFS 3.0.117 or 4.59.
func (l Line) Known() bool { return touches[string(l.Op)] != nil }

// Touch says that all is touched if the line is not understood.
func (l Line) Touch() Touch {
	if read := touches[string(l.Op)]; read != nil {
		if t := read(&l); !l.args.bad && !l.results.bad {
			return t
		}
	}
	return Touch{All: true}
}

// touches has every operation. AMTIME is left to Line.Times, since most of them follow reads.
var touches = func() map[string]func(*Line) Touch {
	table := map[string]func(*Line) Touch{}
	add := func(read func(*Line) Touch, operations ...string) {
		for _, op := range operations {
			table[op] = read
		}
	}
	add(func(*Line) Touch { return Touch{} },
		"ACCESS", "AMTIME", "UNLOCK", "SETVERSION", "CHUNKADD", "CHUNKDEL", "CHUNKFLAGSCLR", "NEXTCHUNKID", "AUTOARCH",
		"SETPATH", "PURGE", "TRASH_REMOVE", "EMPTYTRASH", "EMPTYSUSTAINED", "FREEINODES", "RENUMERATEEDGES", "IDLE",
		"ACQUIRE", "RELEASE", "SESADD", "SESCHANGED", "SESDEL", "SESCONNECTED", "SESDISCONNECTED", "FLOCK", "POSIXLOCK",
		"CSDBOP", "SETMETAID", "SCSET", "SCDUP", "SCDEL", "SCECVERSION", "PATADD", "PATDEL")
	add(func(l *Line) Touch { return Touch{Inodes: [3]Ino{l.args.ino()}} },
		"WRITE", "TRUNC", "LENGTH", "APPEND", "REPAIR", "ROLLBACK", "SETFILECHUNK", "ATTR", "ADDATTR", "SETXATTR", "SETACL", "QUOTA")
	add(func(l *Line) Touch {
		dir, made := l.args.ino(), l.results.ino()
		return Touch{Inodes: [3]Ino{dir, made}, Ctime: l.Time, Placed: made}
	}, "CREATE", "SYMLINK")
	add(func(l *Line) Touch { return Touch{Inodes: [3]Ino{l.args.ino(), l.args.ino()}, Ctime: l.Time} }, "LINK")
	add(func(l *Line) Touch { return Touch{Inodes: [3]Ino{l.args.ino(), l.results.ino()}, Ctime: l.Time} }, "UNLINK")
	add(touchOfMove, "MOVE")
	add(func(l *Line) Touch {
		l.args.skip(1)
		dir := l.args.ino()
		return Touch{Inodes: [3]Ino{dir}, Dir: dir, Name: l.args.bytes()}
	}, "SNAPSHOT")
	add(touchOfTool(3), "SETSCLASS")
	add(touchOfTool(2), "SETTRASHTIME", "SETEATTR")
	add(func(l *Line) Touch { return Touch{Below: l.args.ino()} }, "ARCHCHG")
	add(func(l *Line) Touch { return Touch{Inodes: [3]Ino{l.args.ino()}, AnyDir: true} }, "UNDEL", "TRASH_RECOVER")
	add(func(*Line) Touch { return Touch{All: true} }, "SCREN") // passes know classes by their names
	return table
}()

func touchOfMove(l *Line) Touch {
	from, name, to, moved := l.args.ino(), l.args.bytes(), l.args.ino(), l.results.ino()
	t := Touch{Inodes: [3]Ino{from, to, moved}, Ctime: l.Time, Placed: moved}
	if l.args.skip(1); !l.args.over && l.args.u8() == renameExchange { // the line lacks the number of the other one
		t.Dir, t.Name = from, name
	}
	return t
}

// touchOfTool is for one that has some arguments between its inode and its mode.
func touchOfTool(between int) func(*Line) Touch {
	return func(l *Line) Touch {
		ino := l.args.ino()
		if l.args.skip(between); l.args.u8()&modeRecursive != 0 {
			return Touch{Below: ino}
		}
		return Touch{Inodes: [3]Ino{ino}}
	}
}

// Times returns what an AMTIME has set, or the access time of an ACCESS. Otherwise ino is 0.
func (l Line) Times() (ino Ino, atime, mtime, ctime uint32) {
	switch string(l.Op) {
	case "AMTIME":
		return l.args.ino(), l.args.u32(), l.args.u32(), l.args.u32()
	case "ACCESS":
		return l.args.ino(), l.Time, 0, 0
	}
	return 0, 0, 0, 0
}

// Observe takes the line that has the tree's Version. It follows only what lies outside of the inodes and names, and
// what the line states in full: mounts, open files, locks of chunks, patterns, and the ID of the cluster.
func (t *Tree) Observe(l Line) {
	t.Version, t.Time, t.Replayed = l.Version+1, l.Time, true
	switch args := &l.args; string(l.Op) {
	case "WRITE", "TRUNC":
		t.Locked[l.Overwritten()] = l.Time + lockSeconds
	case "UNLOCK":
		delete(t.Locked, l.Overwritten())
	case "ACQUIRE":
		t.acquire(args.u32(), args.ino())
	case "RELEASE":
		t.release(args.u32(), args.ino())
	case "SESADD":
		t.Sessions[l.results.u32()] = sessionOf(args)
	case "SESCHANGED":
		id := args.u32()
		t.Sessions[id] = sessionOf(args)
	case "SESDEL":
		t.endSession(args.u32())
	case "PATADD":
		t.Patterns[Pattern{string(args.bytes()), args.u32(), args.u32()}] = true
	case "PATDEL":
		delete(t.Patterns, Pattern{string(args.bytes()), args.u32(), args.u32()})
	case "SETMETAID":
		t.Cluster = args.u64()
	}
}

// sessionOf passes over the rules of the export, whose number depends on the version.
func sessionOf(args *fields) Session {
	args.skip(1)
	s := Session{Root: args.ino(), ReadOnly: args.u8()&sessionReadOnly != 0}
	args.skip(bytes.Count(args.rest, []byte(",")) - 1)
	s.IP, s.MountPoint = args.u32(), string(args.bytes())
	return s
}
