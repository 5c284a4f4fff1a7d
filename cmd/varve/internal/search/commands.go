// Package search has the commands that let the master search a tree: 'varve find', 'varve rm' and 'varve expire'. Each
// makes jobs, and runs one after the other through the mount on which its path lies. The package has no state.
package search

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/varvefs/varve/cmd/varve/internal/output"
)

const removalHelp = `What is removed goes to the trash, and the last line says how to bring it back. What has a trash time of 0 stays,
unless you add --allow-permanent. Symbolic links are not followed, and mount points are not entered.`

// FindCommand is 'varve find'.
func FindCommand() *cobra.Command {
	const short = "list or remove the files below a directory that pass some tests"
	c := &cobra.Command{
		Use: "find DIR", Short: short,
		Long: output.Sentence(short) + `The master searches its memory, and shows what find(1) would show you. The flags are those of find(1) with two dashes,
and all tests must hold. DIR must be on a mount.

--delete removes a name only if it still matches when all mounts have reported their writes.
` + removalHelp,
		Example: `  varve find /mnt/varve/home --size +1G --atime +180 --user bob --json
  varve find /mnt/varve/logs --name '*.gz' --mtime +30 --delete`,
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) != 1 || args[0] == "" { // further ones are mostly a pattern that the shell has expanded
				return errors.New("give one directory, and put patterns in quotes")
			}
			return nil
		},
	}
	j, flags := &job{}, c.Flags()
	flags.SortFlags = false
	j.addTests(flags, time.Now())
	flags.BoolVar(&j.deletes, "delete", false, "remove what matches; a directory goes after its contents, if it is empty")
	asLines := flags.Bool("print", false, "print a line for each path, which is the default without --delete")
	asZeroes := flags.Bool("print0", false, "end each path with a NUL, for xargs -0")
	asJSON := flags.Bool("json", false, "print a line of JSON for each path, with its attributes")
	c.MarkFlagsMutuallyExclusive("print", "print0", "json")
	c.SetFlagErrorFunc(func(c *cobra.Command, err error) error {
		if _, word, ok := strings.Cut(err.Error(), "' in -"); ok && flags.Lookup(word) != nil {
			return fmt.Errorf("write --%s, with two dashes", word)
		}
		return fmt.Errorf("%w; see '%s --help'", err, c.CommandPath())
	})
	c.RunE = func(c *cobra.Command, args []string) error {
		switch j.path = args[0]; {
		case *asJSON:
			j.format = jsonLines
		case *asZeroes:
			j.format = zeroes
		case *asLines || !j.deletes:
			j.format = lines
		}
		if j.deletes && j.path == "." {
			j.args.MinDepth = max(j.args.MinDepth, 1)
		}
		return j.run(c.Context())
	}
	return c
}

// RemoveCommand is 'varve rm'.
func RemoveCommand() *cobra.Command {
	const short = "remove whole trees at the master"
	c := &cobra.Command{
		Use: "rm -r PATH...", Short: short, Args: cobra.MinimumNArgs(1),
		Long: output.Sentence(short) + `It removes what rm -rf would remove for you, without a call for each file, and asks no questions. PATH must be on a mount.

` + removalHelp,
	}
	var all job
	recursive := c.Flags().BoolP("recursive", "r", false, "remove directories, with all in them")
	force := c.Flags().BoolP("force", "f", false, "pass over a PATH that does not exist")
	all.addPermanent(c.Flags())
	c.RunE = func(c *cobra.Command, paths []string) error {
		var errs []error
		for _, path := range paths {
			err := checkRemovable(path, *recursive)
			if *force && errors.Is(err, fs.ErrNotExist) {
				continue
			}
			if err != nil {
				err = fmt.Errorf("%s: %w", output.Printable(path), err)
			} else {
				err = (&job{path: path, args: all.args, deletes: true}).run(c.Context())
			}
			if errs = append(errs, err); errors.Is(err, errInterrupted) {
				break
			}
		}
		return errors.Join(errs...)
	}
	return c
}

// checkRemovable refuses what rm(1) refuses. It also refuses LINK/, with which that empties the target of the link.
func checkRemovable(path string, recursive bool) error {
	if _, err := os.Lstat(path); err != nil {
		return errors.Unwrap(err)
	}
	name := strings.TrimRight(path, "/")
	if base := filepath.Base(path); name == "" || base == "." || base == ".." {
		return errors.New("/, . and .. are never removed; name the directory itself")
	}
	switch st, err := os.Lstat(name); {
	case err != nil:
		return errors.Unwrap(err)
	case st.IsDir() && !recursive:
		return errors.New("it is a directory; add -r")
	case !st.IsDir() && name != path:
		return errors.New("it is a symbolic link; leave out the slash to remove the link, or name its target")
	}
	return nil
}
