package conf

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

// ErrNoDirs is in the error of ReadDirsFile for a file without an entry.
var ErrNoDirs = errors.New("names no disk")

// ReadDirsFile adds the disks of chunkd.dirs-file, if that is set, to Dirs. They replace the default.
func (c *Chunkd) ReadDirsFile() error {
	if c.DirsFile == "" {
		return nil
	}
	text, err := ReadText(c.DirsFile)
	if err != nil {
		return fmt.Errorf("chunkd.dirs-file: %w", err)
	}
	var dirs []string
	for i, line := range strings.Split(text, "\n") {
		line = strings.TrimSpace(line)
		if line == "" || line[0] == '#' {
			continue
		}
		// MooseFS's ~ allows the size of a disk to change, which needs no mark here.
		rest := strings.TrimLeft(line, "*<>~")
		marks, rest := strings.ReplaceAll(line[:len(line)-len(rest)], "~", ""), strings.TrimSpace(rest)
		words := strings.Fields(rest)
		switch {
		case !strings.HasPrefix(rest, "/"):
			return fmt.Errorf("%s:%d: %q is no absolute path; comments begin with #", c.DirsFile, i+1, line)
		case strings.ContainsAny(words[len(words)-1][:1], "0123456789.-="):
			return fmt.Errorf("%s:%d: a disk cannot have a limit of its own; remove %q, and set chunkd.limit for all",
				c.DirsFile, i+1, words[len(words)-1])
		case strings.Contains(rest, " #") || strings.Contains(rest, "\t#"):
			return fmt.Errorf("%s:%d: a comment needs a line of its own", c.DirsFile, i+1)
		}
		dirs = append(dirs, marks+rest)
	}
	if len(dirs) == 0 {
		return fmt.Errorf("chunkd.dirs-file: %s %w", c.DirsFile, ErrNoDirs)
	}
	if !slices.Equal(c.Dirs, Default().Chunkd.Dirs) {
		dirs = slices.Concat(c.Dirs, dirs)
	}
	c.Dirs = dirs
	return nil
}
