package settings

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"

	"github.com/spf13/cobra"
	"github.com/varvefs/varve/chunkd"
	"github.com/varvefs/varve/conf"
	"github.com/varvefs/varve/internal/daemon/durable"
)

// DirsSource names the file of settings from which a running chunkserver takes its disks.
func DirsSource(root *cobra.Command, pid int) (string, error) {
	c, environ, err := CommandOf(root, pid)
	if err != nil || c.Name() != "chunkd" {
		return "", errors.Join(fmt.Errorf("process %d is not known as the chunkserver; run this as root where it runs", pid), err)
	}
	inEnviron := slices.ContainsFunc(environ, func(e string) bool { return strings.HasPrefix(e, "VARVE_CHUNKD_DIRS") })
	if inEnviron || c.Flags().Changed("dirs") || c.Flags().Changed("dirs-file") {
		return "", errors.New("a flag or a variable names the chunkserver's disks, so no file can be edited; " +
			"use 'varve disk drain --wait', and do what it says")
	}
	name := cmp.Or(c.Flags().Lookup("config").Value.String(), conf.SystemFile)
	if filepath.IsAbs(name) {
		return name, nil
	}
	cwd, err := os.Readlink(fmt.Sprintf("/proc/%d/cwd", pid))
	return filepath.Join(cwd, name), err
}

// DropDir takes a disk out of chunkd.dirs in a file of settings, or out of its chunkd.dirs-file, and leaves all else in
// those files as it is. It returns the files that it has changed.
func DropDir(name, dir string) (changed []string, _ error) {
	f, err := conf.Load(name, nil)
	if err != nil {
		return nil, err
	}
	lists := []dirsFile{{name, `["']%s["'][ \t]*,?[ \t]*`, func(name string) ([]string, error) {
		f, err := conf.Load(name, nil)
		if err != nil {
			return nil, err
		}
		return f.Chunkd.Dirs, nil
	}}}
	if f.Chunkd.DirsFile != "" {
		lists = append(lists, dirsFile{f.Chunkd.DirsFile, `(?m)^[^#\n]*%s[ \t\r]*(\n|\z)`, func(name string) ([]string, error) {
			c := conf.Chunkd{DirsFile: name}
			err := c.ReadDirsFile()
			return c.Dirs, err
		}})
	}
	for _, list := range lists {
		dropped, err := list.drop(dir)
		if dropped {
			changed = append(changed, list.name)
		}
		if err != nil {
			return changed, fmt.Errorf("%s cannot be taken out of %s: %w; do that by hand", dir, list.name, err)
		}
	}
	return changed, nil
}

// dirsFile is a file that lists disks.
type dirsFile struct {
	name    string
	pattern string // of the text that goes with an entry, which is its %s
	read    func(name string) ([]string, error)
}

// drop removes each entry for dir.
func (l dirsFile) drop(dir string) (dropped bool, _ error) {
	for {
		entries, err := l.read(l.name)
		i := slices.IndexFunc(entries, func(e string) bool { return chunkd.DirOf(e) == filepath.Clean(dir) })
		if err != nil || i < 0 {
			return dropped, err
		}
		if err := l.remove(entries[i], slices.Delete(slices.Clone(entries), i, i+1)); err != nil {
			return dropped, err
		}
		dropped = true
	}
}

// remove cuts out the first place that looks like the entry, and without which the file reads as rest.
func (l dirsFile) remove(entry string, rest []string) error {
	name, err := filepath.EvalSymlinks(l.name)
	if err != nil {
		return err
	}
	text, err := os.ReadFile(name)
	if err != nil {
		return err
	}
	next := name + ".new"
	defer os.Remove(next)
	withoutMarks := regexp.MustCompile(`^[*<>]*`).ReplaceAllString(entry, "") // which a line may have in any spelling
	looksLike, err := regexp.Compile(fmt.Sprintf(l.pattern, `[*<>]*`+regexp.QuoteMeta(withoutMarks)))
	if err != nil {
		return err
	}
	for _, at := range looksLike.FindAllIndex(text, -1) {
		if err := writeLike(name, next, slices.Concat(text[:at[0]], text[at[1]:])); err != nil {
			return err
		}
		if now, err := l.read(next); err == nil && slices.Equal(now, rest) {
			return durable.Rename(next, name)
		}
	}
	return errors.New("it is the last disk there, or is not written as plain UTF-8")
}

// writeLike writes a file with the owner and the mode of another.
func writeLike(model, name string, text []byte) error {
	var st syscall.Stat_t
	if err := syscall.Stat(model, &st); err != nil {
		return &os.PathError{Op: "stat", Path: model, Err: err}
	}
	f, err := os.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_TRUNC|syscall.O_NOFOLLOW, 0o600)
	if err != nil {
		return err
	}
	_, err = f.Write(text)
	return errors.Join(err, f.Chown(int(st.Uid), int(st.Gid)), f.Chmod(os.FileMode(st.Mode).Perm()), f.Sync(), f.Close())
}
