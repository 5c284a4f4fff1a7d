package moosefs

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"

	"github.com/spf13/cobra"
	"github.com/varvefs/varve/admin"
	"github.com/varvefs/varve/cmd/varve/internal/clone"
	"github.com/varvefs/varve/cmd/varve/internal/output"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
	"golang.org/x/sys/unix"
)

// The tools of MooseFS 3 for snapshots, with its arguments, lines and exit codes: scripts read them. They write what
// goes wrong to standard output, and how they are used to standard error.

// ExitCode ends the program so, without another word.
type ExitCode int

func (e ExitCode) Error() string { return fmt.Sprintf("exit code %d", int(e)) }

// usageCommand makes a command that prints its usage when it is called wrongly.
func usageCommand(name, usage string, least int, run func(ctx context.Context, args []string) error) *cobra.Command {
	c := &cobra.Command{Use: name, Long: usage, Short: strings.SplitN(usage, "\n", 2)[0]}
	wrong := func() error {
		fmt.Fprint(os.Stderr, usage)
		return ExitCode(1)
	}
	c.SetFlagErrorFunc(func(_ *cobra.Command, err error) error {
		fmt.Fprintf(os.Stderr, "%s: %v\n", name, err)
		return wrong()
	})
	c.RunE = func(c *cobra.Command, args []string) error {
		if len(args) < least {
			return wrong()
		}
		err := run(c.Context(), args)
		if errors.Is(err, errUsage) {
			return wrong()
		}
		return err
	}
	return c
}

// errUsage: an argument is of no use.
var errUsage = errors.New("wrong usage")

// errnoText is the text that these tools of MooseFS have for an error: that of strerror(3), but for one.
func errnoText(err error) string {
	if errnoOf(err) == syscall.EDQUOT {
		return "Quota exceeded"
	}
	text := errnoOf(err).Error()
	return strings.ToUpper(text[:1]) + text[1:]
}

func errnoOf(err error) syscall.Errno {
	var e syscall.Errno
	if errors.As(err, &e) {
		return e
	}
	return status.Errno(err)
}

// syscallText is how MooseFS prints the error of a system call.
func syscallText(err error) string {
	return fmt.Sprintf("%s (%s)", unix.ErrnoName(errnoOf(err)), errnoText(err))
}

func makeSnapshotCommand() *cobra.Command {
	var args wire.CopyArgs
	c := usageCommand("mfsmakesnapshot", `copy files and directories without taking space for them

usage: mfsmakesnapshot [-ocp] SOURCE... DESTINATION
  -o  replace what is there
  -c  the copy belongs to who makes it, as with cp(1)
  -p  hard links between copied files stay links

The copy is a clone, which can be changed. For read-only snapshots, see 'varve snap'.
`, 2, func(ctx context.Context, paths []string) (err error) {
		last := len(paths) - 1
		for _, src := range paths[:last] {
			text := makeSnapshot(ctx, src, paths[last], last > 1, args)
			if text != "" {
				fmt.Println(text)
				err = ExitCode(255)
			}
			if text == manySources {
				break
			}
		}
		return err
	})
	clone.AddFlags(c, &args, "overwrite", "cp-mode", "preserve-links")
	return c
}

const manySources = "can snapshot multiple elements only into existing directory"

// makeSnapshot makes one copy and returns what is wrong; "": nothing.
func makeSnapshot(ctx context.Context, src, dst string, many bool, args wire.CopyArgs) string {
	if _, err := os.Stat(dst); many && err != nil {
		return manySources
	}
	if _, err := os.Lstat(src); err != nil {
		return fmt.Sprintf("%s: lstat error: %s", src, syscallText(err))
	}
	p, err := clone.PlaceOf(src, dst, many)
	var none *clone.NoDirError
	switch {
	case errors.Is(err, clone.ErrManyCopies):
		return manySources
	case errors.Is(err, clone.ErrOtherDevice):
		return fmt.Sprintf("(%s,%s): both elements must be on the same device", dst, src)
	case errors.As(err, &none):
		return none.Error()
	case err != nil:
		return fmt.Sprintf("%s: stat error: %s", filepath.Dir(filepath.Clean(dst)), syscallText(err))
	}
	err = clone.Make(ctx, p, args)
	if _, partly := errors.AsType[clone.LeftOutError](err); partly { // MooseFS leaves it out without an error
		fmt.Fprintf(os.Stderr, "%s: %v\n", output.Printable(src), err)
	} else if err != nil {
		return fmt.Sprintf("%s->%s: %s", src, p, errnoText(err))
	}
	return ""
}

func rmSnapshotCommand() *cobra.Command {
	var part bool
	c := usageCommand("mfsrmsnapshot", `remove snapshots with all that is in them

usage: mfsrmsnapshot [-f] PATH...
  -f  leave what cannot be removed, and remove the rest
`, 1, func(ctx context.Context, paths []string) (err error) {
		for _, path := range paths {
			at, bad := filepath.Abs(path)
			if bad == nil {
				bad = clone.Remove(ctx, path, part)
			}
			if bad == nil {
				continue
			}
			if errors.Is(bad, fs.ErrNotExist) {
				fmt.Printf("%s: realpath error on %s: %s\n", path, at, syscallText(bad))
			}
			fmt.Printf("%s: %s\n", at, errnoText(bad))
			err = ExitCode(1)
		}
		return err
	})
	c.Flags().BoolVarP(&part, "force", "f", false, "remove as much as possible")
	return c
}

func appendChunksCommand() *cobra.Command {
	var slice string
	c := usageCommand("mfsappendchunks", `put the chunks of files behind those of another one, which is made if need be

usage: mfsappendchunks [-s FIRST:BEHIND] FILE SOURCE...
`, 2, func(ctx context.Context, paths []string) error {
		args, err := sliceOf(slice)
		if err != nil {
			return err
		}
		f, err := os.OpenFile(paths[0], os.O_RDWR|os.O_CREATE|os.O_APPEND, 0o666) // it may be one that only grows
		if err != nil {
			fmt.Fprintf(os.Stderr, "can't create/open file: %s\n", paths[0])
			return ExitCode(1)
		}
		_ = f.Close()
		for _, path := range paths[1:] {
			if text := appendChunks(ctx, paths[0], path, args); text != "" {
				fmt.Println(text)
				err = ExitCode(1)
			}
		}
		return err
	})
	c.Flags().StringVarP(&slice, "slice", "s", ":", "which chunks of each file, as Python has it")
	return c
}

// sliceOf reads FROM:TO, of which each may be missing or count from the end.
func sliceOf(text string) (args wire.ShareArgs, err error) {
	from, to, ok := strings.Cut(text, ":")
	if !ok {
		return args, errUsage
	}
	if from != "" {
		args.First, err = strconv.ParseInt(from, 10, 32)
	}
	if to != "" && err == nil {
		var end int64
		end, err = strconv.ParseInt(to, 10, 32)
		args.End = &end
	}
	if err != nil {
		err = errUsage
	}
	return args, err
}

// appendChunks appends the chunks of one file to dst and returns what is wrong; "": nothing.
func appendChunks(ctx context.Context, dst, path string, args wire.ShareArgs) string {
	st, err := os.Stat(path)
	if err != nil {
		at, _ := filepath.Abs(path)
		return fmt.Sprintf("%s: realpath error on (%s): %s", path, at, syscallText(err))
	}
	if !st.Mode().IsRegular() {
		return path + ": not a file"
	}
	to, err := admin.OpenPath(ctx, dst)
	if err != nil {
		return dst + ": not MFS object"
	}
	defer to.Close()
	into, err := os.Stat(dst)
	if err == nil && os.SameFile(into, st) {
		return fmt.Sprintf("%s: %s", path, errnoText(status.Invalid))
	}
	from, err := admin.OpenPath(ctx, path)
	if err != nil || into == nil || into.Sys().(*syscall.Stat_t).Dev != st.Sys().(*syscall.Stat_t).Dev {
		return path + ": not MFS object"
	}
	defer from.Close()
	if _, err := to.Share(ctx, from, args); err != nil {
		return fmt.Sprintf("%s: %s", dst, errnoText(err))
	}
	return ""
}
