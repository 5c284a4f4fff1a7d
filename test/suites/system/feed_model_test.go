package system

import (
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/feed"
)

// feedTop is the directory whose changes the tests record.
const feedTop = "/tree"

// feedTree is a tree by its paths.
type feedTree map[string]feedNode

type feedNode struct {
	kind, mode   string
	inode, size  uint64
	owner, group uint32
}

// cut takes a subtree out, and returns it by the rest of its paths.
func (m feedTree) cut(top string) feedTree {
	tree := feedTree{}
	for p, n := range m {
		if rest, ok := strings.CutPrefix(p, top); ok && (rest == "" || rest[0] == '/') {
			tree[rest] = n
			delete(m, p)
		}
	}
	return tree
}

func (m feedTree) put(top string, tree feedTree) {
	for rest, n := range tree {
		m[top+rest] = n
	}
}

// apply does what the manual says of a record. It refuses one that does not fit, as a repeated one would not.
func (m feedTree) apply(r *feed.Record) error {
	old, exists := m[r.Path]
	switch r.Kind {
	case feed.Create, feed.Link, feed.Clone, feed.Restore, feed.Rename:
		if exists || r.Path != feedTop && m[path.Dir(r.Path)].kind != "dir" {
			return fmt.Errorf("the path exists (%t), or its directory does not", exists)
		}
	default:
		if !exists || r.Kind != feed.Exchange && old.inode != r.Inode {
			return fmt.Errorf("the path has %+v", old)
		}
	}
	switch {
	case r.Kind == feed.Remove:
		m.cut(r.Path)
	case r.From != "" && m[r.From].inode != r.Inode:
		return fmt.Errorf("the former path has %+v", m[r.From])
	case r.From != "":
		moved, other := m.cut(r.From), m.cut(r.Path)
		m.put(r.Path, moved)
		m.put(r.From, other)
	default:
		n := feedNode{kind: r.Type, mode: r.Mode, inode: r.Inode, owner: *r.Owner, group: *r.Group}
		if r.Size != nil {
			n.size = *r.Size
		}
		m[r.Path] = n
	}
	return nil
}

func walkFeedTree(mount string) (feedTree, error) {
	m := feedTree{}
	return m, filepath.WalkDir(mount+feedTop, func(p string, _ fs.DirEntry, err error) error {
		var st syscall.Stat_t
		if err == nil {
			err = syscall.Lstat(p, &st)
		}
		n := feedNode{inode.KindOf(st.Mode).String(), fmt.Sprintf("%04o", st.Mode&0o7777), st.Ino, 0, st.Uid, st.Gid}
		if n.kind == "file" {
			n.size = uint64(st.Size)
		}
		m[strings.TrimPrefix(p, mount)] = n
		return err
	})
}

// changer changes the tree at random through one mount. Several choose among the same names, so many calls fail.
type changer struct {
	*rand.Rand
	mount string
}

var feedNames = []string{"a", "b", "c", "M\xfcller", "new\nline"}

// fresh draws a path that may exist or not.
func (c changer) fresh() string {
	return filepath.Join(c.existing(true), feedNames[c.IntN(len(feedNames))])
}

// existing draws a path by walking down. One in ten is outside the feed.
func (c changer) existing(dir bool) string {
	p := c.mount + feedTop
	if c.IntN(10) == 0 {
		p = c.mount + "/outside"
	}
	for depth := 0; depth < 5 && (depth == 0 && !dir || c.IntN(8) > 0); depth++ {
		entries, _ := os.ReadDir(p)
		if len(entries) == 0 && depth == 0 && !dir {
			return p + "/a"
		} else if len(entries) == 0 {
			break
		}
		e := entries[c.IntN(len(entries))]
		if dir && (!e.IsDir() || c.IntN(len(feedNames)+1) > len(entries)) { // fill directories, so that the tree branches
			break
		}
		if p = filepath.Join(p, e.Name()); !e.IsDir() {
			break
		}
	}
	return p
}

func (c changer) step() {
	from, to := c.existing(false), c.fresh()
	switch n := c.IntN(100); {
	case n < 25:
		_ = os.Mkdir(to, 0o755)
	case n < 46:
		if f, err := os.OpenFile(to, os.O_WRONLY|os.O_CREATE|syscall.O_NOFOLLOW, 0o644); err == nil {
			_, _ = f.WriteAt(make([]byte, c.IntN(3000)), c.Int64N(3000))
			_ = f.Close()
		}
	case n < 48:
		_ = os.Symlink("nowhere", to)
	case n < 55:
		_ = os.Link(from, to)
	case n < 68:
		_ = unix.Renameat2(unix.AT_FDCWD, from, unix.AT_FDCWD, to, 0)
	case n < 72:
		_ = unix.Renameat2(unix.AT_FDCWD, from, unix.AT_FDCWD, c.existing(false), unix.RENAME_EXCHANGE)
	case n < 76:
		_ = os.Truncate(from, c.Int64N(5000))
	case n < 80:
		_ = os.Chmod(from, 0o700|fs.FileMode(c.IntN(0o100)))
	case n < 84:
		_ = os.Lchown(from, c.IntN(3), c.IntN(3))
	case n < 90:
		_ = os.Remove(from)
	case n < 93:
		_ = os.RemoveAll(from)
	case n < 95: // by hand, and elsewhere
		_ = os.RemoveAll(from)
		_ = os.Rename(c.mount+"/.trash"+strings.TrimPrefix(from, c.mount), to)
	case n < 97:
		_ = os.RemoveAll(from)
		_ = exec.Command(program, "trash", "restore", from).Run()
	case n < 99:
		_ = exec.Command(program, "clone", "--links", from, to).Run()
	default: // a merge
		_ = exec.Command(program, "clone", "--replace", from+"/", filepath.Dir(to)).Run()
	}
}
