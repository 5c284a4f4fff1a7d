package moosefs

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"syscall"

	"github.com/spf13/cobra"
	"github.com/varvefs/varve/admin"
	"github.com/varvefs/varve/cmd/varve/internal/output"
	"github.com/varvefs/varve/cmd/varve/internal/settings"
	"github.com/varvefs/varve/cmd/varve/internal/target"
	"github.com/varvefs/varve/status"
)

// call is one call of a tool by its name in MooseFS. Such a tool says of each path what is wrong with it,
// goes on with the next one, and fails in the end.
type call struct {
	cmd       *cobra.Command
	find      *target.Finder
	numbers   output.NumberFormat
	recursive bool
	failed    bool
}

// ErrReported is the error of a command that has said what is wrong.
var ErrReported = errors.New("some paths failed")

// syntax is what a tool of MooseFS takes.
type syntax struct {
	use       string // what follows the options
	least     int    // arguments
	numbers   bool   // options for the format of numbers
	recursive bool   // option -r
}

// newTool makes the command for a tool from what it does with its arguments.
func newTool(short string, takes syntax, do func(m *call, args []string) error) func(name string) *cobra.Command {
	return func(name string) *cobra.Command {
		m := &call{numbers: output.NumberFormat{Letter: 'n'}}
		c := &cobra.Command{
			Use: name + " " + takes.use, Short: short, Args: cobra.MinimumNArgs(takes.least),
			Long: output.Sentence(short) + "The arguments and the output are those of MooseFS 3. " + target.Help,
		}
		m.cmd, m.find = c, target.NewFinder(c, settings.Add(c, "cluster"))
		c.Flags().Bool("help", false, "show this help; -? does so, too, and fails")
		c.Flags().SetInterspersed(true)
		if takes.recursive {
			c.Flags().BoolVarP(&m.recursive, "recursive", "r", false, "everything below directories, too")
		}
		if takes.numbers {
			m.numbers = output.NumberFormatNamed(os.Getenv("MFSHRFORMAT"))
			addNumberFlags(c, &m.numbers)
		}
		c.SetFlagErrorFunc(func(c *cobra.Command, err error) error {
			if strings.Contains(err.Error(), "'?'") {
				return errors.Join(c.Help(), ErrReported)
			}
			return fmt.Errorf("%w; see '%s --help'", err, c.Name())
		})
		c.RunE = func(_ *cobra.Command, args []string) error {
			defer m.find.Close()
			if err := do(m, args); err != nil {
				return err
			}
			if m.failed {
				return ErrReported
			}
			return nil
		}
		return c
	}
}

// recursiveName makes a tool that is recursive by its name: mfsrgetgoal.
func recursiveName(command func(name string) *cobra.Command) func(string) *cobra.Command {
	return func(name string) *cobra.Command {
		c := command(name)
		if err := c.Flags().Set("recursive", "true"); err != nil {
			panic("BUG: " + err.Error())
		}
		return c
	}
}

// kinds are what a tool can work on. MooseFS answers to all else that it is not permitted.
type kinds int

const (
	onlyFiles kinds = iota
	onlyDirs
	filesAndDirs
	allKinds
)

// allow refuses a path of another kind.
func (k kinds) allow(path string) error {
	if k == allKinds || strings.HasPrefix(path, "varve:") {
		return nil
	}
	st, err := os.Stat(path)
	if err == nil && (st.IsDir() && k == onlyFiles || st.Mode().IsRegular() && k == onlyDirs || !st.IsDir() && !st.Mode().IsRegular()) {
		err = syscall.EPERM
	}
	return err
}

// each does something for each path. do gets the path as it is to be printed.
func (m *call) each(paths []string, of kinds, do func(ctx context.Context, path string, t *admin.Target) error) {
	ctx := m.cmd.Context()
	for _, path := range paths {
		err := of.allow(path)
		if err == nil {
			err = m.find.With(path, func(t *admin.Target) error { return do(ctx, output.Printable(path), t) })
		}
		if err != nil {
			m.fail(path, err)
		}
		if ctx.Err() != nil {
			return
		}
	}
}

// fail says what is wrong with a path.
func (m *call) fail(path string, err error) {
	m.failed = true
	fmt.Fprintf(os.Stderr, "%s: %s\n", output.Printable(path), reasonText(target.Reason(err, path)))
}

// reasonText says what went wrong as MooseFS does, with a capital letter: scripts look for "Operation not permitted".
func reasonText(err error) string {
	if e, ok := errors.AsType[*status.Error](err); ok && e.Code == status.Perm && e.Detail != "" {
		return output.Capital(status.Perm.Sentence()) + ": " + output.Escape(e.Detail)
	}
	return output.Capital(output.Message(err))
}

// numberFlag is an option for the format of numbers. The last one counts.
type numberFlag struct {
	to *output.NumberFormat
	is byte
}

func (f numberFlag) Set(string) error { *f.to = output.NumberFormat{Letter: f.is}; return nil }

func (f numberFlag) String() string { return "" }

func (f numberFlag) Type() string { return "bool" }

// addNumberFlags gives a command the options -n -h -H -k -m -g.
func addNumberFlags(c *cobra.Command, to *output.NumberFormat) {
	for _, f := range []struct {
		letter     byte
		name, help string
	}{
		{'n', "plain", "numbers as they are (the default, unless MFSHRFORMAT says otherwise)"},
		{'h', "binary", "short numbers, with KiB, MiB, GiB"},
		{'H', "decimal", "short numbers, with kB, MB, GB"},
		{'k', "kibi", "numbers in KiB"},
		{'m', "mebi", "numbers in MiB"},
		{'g', "gibi", "numbers in GiB"},
	} {
		c.Flags().VarPF(numberFlag{to, f.letter}, f.name, string(f.letter), f.help).NoOptDefVal = "true"
	}
}
