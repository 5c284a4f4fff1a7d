package system

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/varvefs/varve/inode"
)

// trashTrial removes files from the tool's tree only. In the twin they stay where they are, and go through the same
// changes of modes and names: a user may do with a removed file no more than with its living twin.
type trashTrial struct {
	*trial
	removed []string // files and whole directories, by the paths that they would have now
	was     listing  // the tool's tree with them, by those paths
	renamed string   // the directory that was renamed after the removals
	beyond  inode.Ino
}

const (
	renamedSuffix = "-renamed"
	writtenLater  = "written after the removal"
)

// playTrash removes files, changes the remaining tree, and tries each way to reach the removed files.
func (x *trial) playTrash() {
	r := &trashTrial{trial: x}
	x.tool.build()
	x.commands.build()
	r.remove()
	r.changeLiving()
	x.tool.setQuotas()
	defer x.tool.dropQuotas()
	x.alike()
	r.list()
	r.reachBeyond()
	for _, path := range r.removed {
		x.alike()
		r.open(path)
		oneOf(x.rng, r.restore, r.purge)(path)
		x.keptQuotas()
	}
}

// remove removes some files and directories, none in another, and one file outside the tree.
func (r *trashTrial) remove() {
	w := r.tool
	r.was = w.list()
	for _, p := range append(r.was.below("d"), r.was.below("s")...) {
		if _, err := os.Lstat(w.at(p)); err == nil && len(p) > 1 && r.rng.IntN(4) == 0 {
			// One process for each removal, since a directory is restored with all that the same process has removed.
			if o := w.run(superuser, "rm", "-rf", p); !o.ok {
				r.t.Fatal(o.err)
			}
			r.removed = append(r.removed, p)
		}
	}
	file := filepath.Join(w.outside, "beyond")
	w.must(errors.Join(os.Chmod(w.outside, 0o777), os.WriteFile(file, []byte("beyond"), 0o666)))
	r.beyond = w.listAt(file)["."].ino
	w.must(os.Remove(file))
	r.story = append(r.story, fmt.Sprint("removed: ", r.removed))
}

// changeLiving renames a directory, changes rights and flags, and writes to files that have lost one of their names.
func (r *trashTrial) changeLiving() {
	r.before = r.tool.list()
	r.renamed = r.pick(oneOf(r.rng, "s", "d"), inode.Dir)
	r.story = append(r.story, "renamed: "+r.renamed)
	for _, w := range []*twin{r.tool, r.commands} {
		w.must(os.Rename(w.at(r.renamed), w.at(r.now(r.renamed))))
	}
	was, linked := listing{}, map[inode.Ino]bool{}
	for p, e := range r.was {
		was[r.now(p)] = e
		linked[e.ino] = linked[e.ino] || r.before[p].kind == 0
	}
	for i, p := range r.removed {
		r.removed[i] = r.now(p)
	}
	r.was = was
	living := r.tool.list()
	for _, w := range []*twin{r.tool, r.commands} {
		w.odd = 50
		for _, p := range living.paths() {
			switch e := living[p]; {
			case e.kind == inode.Dir && p != "." && w.rng.IntN(3) == 0:
				w.dress(p, inode.Dir)
			case e.kind == inode.File && linked[e.ino]:
				w.must(os.WriteFile(w.at(p), []byte(writtenLater), 0))
			}
		}
		w.setFlags(living.below(".", inode.Dir))
	}
}

// now returns the present form of a path from before the directory was renamed.
func (r *trashTrial) now(path string) string {
	if strings.HasPrefix(path+"/", r.renamed+"/") {
		return r.renamed + renamedSuffix + path[len(r.renamed):]
	}
	return path
}

func then(path string) string { return strings.Replace(path, renamedSuffix, "", 1) }

// inTrash returns where a path of the tree appears below .trash on the user's mount.
func (r *trashTrial) inTrash(path string) string {
	return filepath.Join(r.tool.mount, inode.TrashName, strings.TrimPrefix(r.tool.work, r.tool.mount), path)
}

// kept returns the inodes that are in the trash below a directory of the whole file system.
func (r *trashTrial) kept(dir string) map[inode.Ino]bool {
	w, all := r.tool, map[inode.Ino]bool{}
	w.list() // makes the mounts send their removals to the master
	err := filepath.Walk(filepath.Join(w.root, inode.TrashName, strings.TrimPrefix(dir, w.root)), func(_ string, st fs.FileInfo, err error) error {
		if err == nil {
			all[inode.Ino(st.Sys().(*syscall.Stat_t).Ino)] = true
		}
		return err
	})
	if !errors.Is(err, fs.ErrNotExist) {
		w.must(err)
	}
	return all
}

// list compares 'varve trash list' with ls.
func (r *trashTrial) list() {
	for line := range strings.Lines(r.varve("trash", "list", "-r", "--json", ".").out) {
		var e struct{ Name string }
		r.tool.must(json.Unmarshal([]byte(line), &e))
		dir := r.now(filepath.Dir(filepath.Clean(e.Name)))
		if r.was[dir].kind == inode.Dir && !r.commands.can(r.user, dir) {
			r.fail("listed what ls could not: %s", e.Name)
		}
	}
}

// byInode runs one of the tools of MooseFS that take an inode number.
func (r *trashTrial) byInode(tool string, ino inode.Ino, more ...string) outcome {
	return r.run(r.tool, append([]string{filepath.Join(r.ground.names, tool), r.tool.mount, "-i", fmt.Sprint(ino)}, more...)...)
}

// reachBeyond: a mount of a subdirectory does not reach what was removed elsewhere.
func (r *trashTrial) reachBeyond() {
	if r.tool.mount == r.tool.root {
		return
	}
	r.user = oneOf[uint32](r.rng, ann, superuser)
	r.byInode("mfstrashrecover", r.beyond, "-d", filepath.Join(r.tool.work, "e"))
	r.byInode("mfstrashpurge", r.beyond)
	if !r.kept(r.tool.outside)[r.beyond] {
		r.fail("reached the trash outside the mount")
	}
}

// open reads and writes below .trash, and compares the result with cat on the twin.
func (r *trashTrial) open(top string) {
	for _, p := range r.was.below(top, inode.File) {
		for _, path := range []string{r.inTrash(p), r.inTrash(then(p))} {
			var text []byte
			var read, written error
			r.tool.as(r.user, func() {
				text, read = os.ReadFile(path)
				var f *os.File
				if f, written = os.OpenFile(path, os.O_WRONLY, 0); written == nil {
					_, written = f.WriteString("through the trash")
					_ = f.Close()
				}
			})
			switch {
			case written == nil:
				r.fail("user %d wrote to %s", r.user, path)
			case read == nil && !r.commands.can(r.user, p):
				r.fail("user %d read what cat could not: %s", r.user, path)
			case string(text) == writtenLater:
				r.fail("user %d read a living file through %s", r.user, path)
			}
		}
	}
}

// restore restores a file or directory in one of three ways, and compares the result with mv on the twin.
func (r *trashTrial) restore(path string) {
	named, e := oneOf(r.rng, path, then(path)), r.was[path]
	var tool outcome
	switch way := r.rng.IntN(4); {
	case way == 0:
		r.run(r.tool, "mv", "-T", r.inTrash(named), path)
	case way == 1 && e.kind == inode.File:
		r.byInode("mfstrashrecover", e.ino)
	default:
		tool = r.varve("trash", "restore", named)
	}
	var moved error
	r.commands.as(r.user, func() {
		from := filepath.Join(r.commands.work, path)
		if moved = os.Rename(from, from+"-moved"); moved == nil {
			moved = os.Rename(from+"-moved", from)
		}
	})
	got, plain := r.tool.list(), r.commands.list()
	if tool.ok && got[path].kind == 0 {
		r.fail("succeeded without restoring %s", path)
	}
	for _, p := range got.below(path) {
		switch {
		case moved != nil:
			r.fail("restored %s where mv is refused: %v", p, moved)
		case got[p].kind != plain[p].kind || got[p].mode != plain[p].mode || got[p].uid != plain[p].uid || got[p].gid != plain[p].gid:
			r.fail("restored %s as %v, not %v", p, got[p], plain[p])
		}
	}
}

// purge purges a file or directory in one of three ways, and compares the result with rm -r on the twin.
func (r *trashTrial) purge(path string) {
	named, kept := oneOf(r.rng, path, then(path)), r.kept(r.tool.top)
	switch way := r.rng.IntN(4); {
	case way == 0:
		r.run(r.tool, "rm", "-rf", r.inTrash(named))
	case way == 1 && r.was[path].kind == inode.File:
		r.byInode("mfstrashpurge", r.was[path].ino)
	default:
		r.varve("trash", "purge", named)
	}
	r.run(r.commands, "rm", "-rf", path)
	left, plain := r.kept(r.tool.top), r.commands.list()
	names := map[inode.Ino]int{}
	for _, e := range r.was {
		names[e.ino]++
	}
	for _, p := range r.was.below(path, inode.File, inode.Symlink, inode.FIFO, inode.CharDev) {
		if ino := r.was[p].ino; names[ino] == 1 && kept[ino] && !left[ino] && plain[p].kind != 0 {
			r.fail("purged what rm could not: %s", p)
		}
	}
}
