package proc

import (
	"os"
	"strconv"
	"strings"
)

// Creds are a thread's own credentials for files. The kernel may act for it with others, as in an overlay or nfsd.
type Creds struct {
	Uid, Gid uint32
	Groups   []uint32
	Caps     uint64 // effective, in its user namespace

	nested     bool     // that is not ours
	uids, gids []uint32 // the numbers of its uid_map and gid_map
}

// CredsOf reads them; false: the thread cannot be seen.
func CredsOf(thread uint32) (c Creds, ok bool) {
	status := string(readOf(thread, "status"))
	field := func(name string) string {
		_, rest, _ := strings.Cut(status, "\n"+name+":\t")
		value, _, _ := strings.Cut(rest, "\n")
		return value
	}
	const forFiles = 3
	uids, gids := numbers(field("Uid")), numbers(field("Gid"))
	caps, err := hexadecimal(field("CapEff"))
	if len(uids) <= forFiles || len(gids) <= forFiles || err != nil {
		return c, false
	}
	c = Creds{Uid: uids[forFiles], Gid: gids[forFiles], Groups: numbers(field("Groups")), Caps: caps}
	if caps != 0 {
		ours, _ := os.ReadFile("/proc/self/uid_map")
		if its := string(readOf(thread, "uid_map")); its != string(ours) {
			c.nested, c.uids, c.gids = true, numbers(its), numbers(string(readOf(thread, "gid_map")))
		}
	}
	return c, true
}

// Maps reports whether the thread's user namespace has a user and a group. Capabilities count only for their inodes.
func (c *Creds) Maps(uid, gid uint32) (user, group bool) {
	return !c.nested || inMap(c.uids, outer, uid), !c.nested || inMap(c.gids, outer, gid)
}

// The columns of uid_map and gid_map with the first ID of a range, inside the namespace and outside.
const inner, outer = 0, 1

func inMap(m []uint32, column int, id uint32) bool {
	for ; len(m) >= 3; m = m[3:] {
		if first, count := m[column], m[2]; id >= first && id-first < count {
			return true
		}
	}
	return false
}

func numbers(text string) (list []uint32) {
	for word := range strings.FieldsSeq(text) {
		n, _ := strconv.ParseUint(word, 10, 32)
		list = append(list, uint32(n))
	}
	return list
}
