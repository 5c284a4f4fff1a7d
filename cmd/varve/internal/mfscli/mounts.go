package mfscli

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/mount/statino"
	"github.com/varvefs/varve/wire"
)

// What mfscli shows of mounts and of what they use: -SMS, -SMO, -SOF, -SAL.

var ruleHeads = []string{
	"restrict ip", "ignore gid", "admin", "root uid", "root gid", "users uid", "users gid", "min goal", "max goal", "min trashtime", "max trashtime", "umask", "disables",
}

func (v *view) mounts(*options) ([]table, error) {
	up := table{
		title: "active mounts, parameters",
		heads: append([]string{"session id", "ip", "mount point", "open files", "connections", "version", "root dir", "ro/rw"}, ruleHeads...),
		usual: byColumn(1), keys: map[int]sortKey{1: byColumn(0)},
	}
	for column := 1; column < 21; column++ { // MooseFS counts host and ip as two
		up.keys[column+2] = byColumn(column)
	}
	up.keys[2] = byColumn(1)
	down := table{
		title: "inactive mounts, parameters", heads: []string{"session id", "ip", "mount point", "open files", "expires"},
		usual: byColumn(1), keys: map[int]sortKey{1: byColumn(0), 4: byColumn(2), 5: byColumn(3), 6: byColumn(4)},
	}
	lines, err := v.exportLines()
	if err != nil {
		return nil, err
	}
	for i := range v.st.Mounts {
		m := &v.st.Mounts[i]
		host, _ := addressParts(m.Addr)
		if m.State != "connected" {
			down.add(m.Session, host, m.Mount, m.Open, 0)
			continue
		}
		access := "rw"
		if m.ReadOnly {
			access = "ro"
		}
		up.add(append([]any{m.Session, host, m.Mount, m.Open, 1, cmp.Or(m.Version, "-"), cmp.Or(m.Path, "/"), access},
			ruleFields(lineOf(lines, m))...)...)
	}
	if len(down.rows) == 0 {
		return []table{up}, nil
	}
	return []table{up, down}, nil
}

// mountOf finds a mount by its session.
func (v *view) mountOf(session string) (host string, m *wire.MountStatus) {
	for i := range v.st.Mounts {
		if m := &v.st.Mounts[i]; m.Session == session {
			host, _ := addressParts(m.Addr)
			return host, m
		}
	}
	return "-", &wire.MountStatus{Session: session, Mount: "-"}
}

// operationNames are the columns of -SMO, before the total.
var operationNames = []string{
	"statfs", "getattr", "setattr", "lookup", "mkdir", "rmdir", "symlink", "readlink", "mknod", "unlink", "rename", "link", "readdir", "open", "read", "write",
}

// countsOf puts the counts of a mount into the order of operationNames, with their sum at the end. A file that is
// created is made and opened in MooseFS.
func countsOf(names []string, counts []uint64) []uint64 {
	out := make([]uint64, len(operationNames)+1)
	for i, n := range counts[:min(len(counts), len(names))] {
		columns := []string{names[i]}
		if names[i] == "create" {
			columns = []string{"mknod", "open"}
		}
		for _, name := range columns {
			if k := slices.Index(operationNames, name); k >= 0 {
				out[k] += n
				out[len(operationNames)] += n
			}
		}
	}
	return out
}

func (v *view) operations(o *options) ([]table, error) {
	list, err := v.from.Operations(v.ctx)
	if err != nil {
		return nil, err
	}
	t := table{
		title: "active mounts, operations", heads: append(append([]string{"ip", "mount point"}, operationNames...), "total"),
		keys: map[int]sortKey{1: byColumn(0), 2: byColumn(0), 3: byColumn(1), 150: byColumn(2 + len(operationNames))},
	}
	for i := range operationNames {
		t.keys[100+i] = byColumn(2 + i)
	}
	for i := range list.Mounts {
		m := &list.Mounts[i]
		host, mount := v.mountOf(m.Session)
		row := []any{host, mount.Mount}
		counts := m.Last
		if o.mode == 1 {
			counts = m.This
		}
		for _, n := range countsOf(list.Names, counts) {
			row = append(row, n)
		}
		t.add(row...)
	}
	return []table{t}, nil
}

// openPaths are the names of an open file, as MooseFS writes them: without the slash at the beginning.
func openPaths(f *wire.OpenFile) []string {
	var out []string
	for _, path := range f.Paths {
		path = strings.TrimPrefix(path, "/")
		if f.Removed {
			path = "./SUSTAINED (" + path + ")"
		}
		out = append(out, path)
	}
	if len(out) == 0 {
		out = []string{"./SUSTAINED"}
	}
	return out
}

// sessionText is the session that -i names; 0: all.
func sessionText(id uint64) string {
	if id == 0 {
		return ""
	}
	return fmt.Sprint(id)
}

func (v *view) openFiles(o *options) ([]table, error) {
	list, err := v.from.OpenFiles(v.ctx, sessionText(o.id))
	t := table{
		title: "open file", heads: []string{"session id", "ip", "mount point", "inode", "path"}, usual: byColumn(1),
		keys: map[int]sortKey{1: byColumn(0), 2: byColumn(1), 3: byColumn(1), 4: byColumn(2), 5: byColumn(3), 6: byColumn(4)},
	}
	for i := range list {
		f := &list[i]
		host, m := v.mountOf(f.Session)
		for _, path := range openPaths(f) {
			t.add(f.Session, host, m.Mount, f.Ino, path)
		}
	}
	return []table{t}, err
}

// lockFields are a lock in the words of MooseFS.
type lockFields struct {
	kind, access, pid, start, end string
	access4                       int // its number for shared (1) and exclusive (2)
}

func lockText(k *wire.LockInfo) lockFields {
	f := lockFields{kind: strings.ToUpper(k.Kind), access: "READ(SHARED)", access4: 1, pid: fmt.Sprint(k.Pid), start: fmt.Sprint(k.Start), end: "EOF"}
	if k.Type == "exclusive" {
		f.access, f.access4 = "WRITE(EXCLUSIVE)", 2
	}
	if k.Kind == "flock" {
		f.pid, f.start = "-1", "0"
	} else if k.End < 1<<63-1 {
		f.end = fmt.Sprint(k.End + 1) // there it is the first byte behind
	}
	return f
}

// heldLocks are those that are held, of one inode or of all.
func (v *view) heldLocks(ino uint64) (list []wire.LockInfo, err error) {
	all, err := v.from.Locks(v.ctx)
	for _, k := range all {
		if !k.Waits && (ino == 0 || statino.Numbering{}.MayShow(inode.Ino(k.Ino), ino)) {
			list = append(list, k)
		}
	}
	return list, err
}

func (v *view) locks(o *options) ([]table, error) {
	list, err := v.heldLocks(o.id)
	t := table{
		title: "acquired locks", heads: []string{"inode", "session id", "ip", "mount point", "lock type", "owner", "pid", "start", "end", "r/w"},
		keys: map[int]sortKey{
			1: byColumn(0), 2: byColumn(1), 3: byColumn(2), 4: byColumn(2), 5: byColumn(3), 6: byColumn(4), 7: byColumn(5), 8: byColumn(6), 9: byColumn(7), 10: byColumn(8), 11: byColumn(9),
		},
	}
	for i := range list {
		k := &list[i]
		host, m := v.mountOf(k.Session)
		f := lockText(k)
		t.add(k.Ino, k.Session, host, m.Mount, f.kind, k.Owner, f.pid, f.start, f.end, f.access)
	}
	return []table{t}, err
}
