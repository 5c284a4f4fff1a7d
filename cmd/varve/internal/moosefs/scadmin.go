package moosefs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/varvefs/varve/admin"
	"github.com/varvefs/varve/cmd/varve/internal/classes"
	"github.com/varvefs/varve/cmd/varve/internal/output"
	"github.com/varvefs/varve/cmd/varve/internal/target"
	"github.com/varvefs/varve/internal/data/class"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// The tools that define storage classes: mfsscadmin of MooseFS 3, and those into which MooseFS 4 has split it.

const labelsHelp = `

Label expressions are those of MooseFS: every letter is a label. Varve's words go in braces: 2{ssd}.`

// classAdmin is one call of such a tool.
type classAdmin struct {
	*call
	version3 bool   // it is mfsscadmin
	mount    string // any path in the file system

	update      wire.ClassUpdate
	delay       *string  // -d, whose unit depends on the version
	archiveMode *string  // -o
	dropped     []string // options that Varve has no use for

	long, ignoreCase bool // of a list
}

// adminTool makes the command for a tool from its flags and from what it does with its arguments.
func adminTool(
	short string, takes syntax, do func(a *classAdmin, args []string) error, flags ...func(*classAdmin, *cobra.Command),
) func(name string) *cobra.Command {
	return func(name string) *cobra.Command {
		a := &classAdmin{}
		c := newTool(short, takes, func(m *call, args []string) error {
			a.call = m
			return do(a, args)
		})(name)
		c.Long = output.Sentence(short) + "The arguments and the output are those of MooseFS. The file system is that " +
			"of -M, of the working\ndirectory, of /mnt/mfs, or of the settings." + labelsHelp
		c.Flags().StringVarP(&a.mount, "mount", "M", "", "any `path` in the file system")
		for _, add := range flags {
			add(a, c)
		}
		return c
	}
}

var (
	createClassCommand = adminTool("create storage classes",
		syntax{use: "-K LABELS NAME...", least: 1}, (*classAdmin).create, (*classAdmin).definitionFlags)
	modifyClassCommand = adminTool("change storage classes",
		syntax{use: "NAME...", least: 1}, (*classAdmin).modify, (*classAdmin).definitionFlags)
	deleteClassCommand = adminTool("remove storage classes that nothing has",
		syntax{use: "NAME...", least: 1}, (*classAdmin).remove)
	cloneClassCommand = adminTool("create storage classes with the definition of another one",
		syntax{use: "NAME NEW...", least: 2}, (*classAdmin).clone)
	renameClassCommand = adminTool("give a storage class another name",
		syntax{use: "NAME NEW", least: 2}, (*classAdmin).rename)
	listClassesCommand = adminTool("list the storage classes; with -M or -i in the format of MooseFS 4",
		syntax{use: "[PATH] [PATTERN...]"}, (*classAdmin).list, (*classAdmin).listFlags)
)

// scadminCommand is mfsscadmin.
func scadminCommand(name string) *cobra.Command {
	takes := syntax{use: "[/MOUNTPOINT] create|modify|delete|copy|rename|list [ARGUMENT...]", least: 1}
	c := adminTool("create, change, remove, copy, rename and list storage classes, as in MooseFS 3", takes,
		(*classAdmin).dispatch, (*classAdmin).definitionFlags, (*classAdmin).longFlag)(name)
	c.Flags().BoolP("force", "f", false, "without effect: the classes 1 to 9 cannot be changed")
	c.Example = `  mfsscadmin create 2A fast
  mfsscadmin /mnt/mfs create -K A,B -A 2C -d 30 cold
  mfsscadmin modify -m s cold
  mfsscadmin delete NAME...
  mfsscadmin copy NAME NEW...
  mfsscadmin rename NAME NEW
  mfsscadmin list -l`
	return c
}

func (a *classAdmin) dispatch(args []string) error {
	a.version3 = true
	if strings.HasPrefix(args[0], "/") || strings.HasPrefix(args[0], "varve:") {
		a.mount, args = args[0], args[1:]
	}
	for _, sub := range []struct {
		names string
		least int
		do    func([]string) error
	}{
		{"create make", 1, a.create}, {"modify change", 1, a.modify}, {"delete remove", 1, a.remove},
		{"copy duplicate", 2, a.clone}, {"rename", 2, a.rename}, {"list", 0, a.list},
	} {
		if len(args) == 0 || !slices.Contains(strings.Fields(sub.names), args[0]) {
			continue
		}
		if len(args) <= sub.least {
			return fmt.Errorf("%s needs the name of a class; see 'mfsscadmin --help'", args[0])
		}
		return sub.do(args[1:])
	}
	return errors.New("unknown storage class admin command; there are create, modify, delete, copy, rename and list")
}

func (a *classAdmin) definitionFlags(c *cobra.Command) {
	f, u := c.Flags(), &a.update
	f.FuncP("create", "C", "`labels` of a chunk while it is first written", classes.Into(&u.Write, classes.Text))
	f.FuncP("keep", "K", "`labels` of chunks afterwards", classes.Into(&u.Keep, classes.Text))
	f.FuncP("archive", "A", "`labels` of archived files", classes.Into(&u.Archive, classes.Text))
	f.FuncP("trash", "T", "`labels` of files in the trash", classes.Into(&u.Trash, classes.Text))
	f.FuncP("delay", "d", "the `age` at which files are archived; a number is hours, but days with mfsscadmin",
		classes.Into(&a.delay, classes.Text))
	f.FuncP("archive-mode", "o", "`letters`: by mtime (M, the default), ctime (C), atime (A); reversible (R); at once (F)",
		classes.Into(&a.archiveMode, classes.Text))
	f.FuncP("min-size", "s", "the `size` from which files are archived", classes.Into(&u.ArchiveMinSize, classes.Size))
	f.FuncP("min-trash", "t", "the trash time in `hours` from which -T applies",
		classes.Into(&u.TrashMin, classes.Seconds(time.Hour)))
	f.FuncP("mode", "m", "`mode`: d (standard), s (strict) or l (loose)", classes.Into(&u.Mode, classes.Mode))
	f.FuncP("admin-only", "a", "`1`: only root may use the class; 0: owners may",
		classes.Into(&u.AdminOnly, classes.YesOrNo))
	for _, option := range []string{"c description", "p priority", "g export-group"} {
		letter, name, _ := strings.Cut(option, " ")
		f.FuncP(name, letter, "is not kept", func(value string) error {
			if value != "0" && value != "" {
				a.dropped = append(a.dropped, name)
			}
			return nil
		})
	}
}

// readDefinition completes the update from the flags.
func (a *classAdmin) readDefinition() error {
	u := &a.update
	if a.delay != nil {
		unit := time.Hour
		if a.version3 {
			unit = 24 * time.Hour
		}
		seconds, err := classes.Seconds(unit)(*a.delay)
		if err != nil {
			return fmt.Errorf("option '-d': %w", err)
		}
		if u.ArchiveAfter = &seconds; a.version3 && seconds == 0 { // there it takes the rule away
			u.Archive, u.ArchiveAfter = new("-"), nil
		}
	}
	if err := classes.Archiving(u, u.ArchiveAfter, a.archiveMode); err != nil {
		return err
	}
	return classes.ParseRules(u, parseLabels)
}

// parseLabels is class.ParseMooseFS, and warns if 'varve class' would read a word where this reads letters.
func parseLabels(text string) (*class.Rule, error) {
	rule, err := class.ParseMooseFS(text)
	if words, wordsErr := class.Parse(text); err == nil && wordsErr == nil && words.String() != rule.String() {
		fmt.Fprintf(os.Stderr, "%s is read as in MooseFS, as %s; for words write %s\n",
			output.Printable(text), rule.MooseFS(), words.MooseFS())
	}
	return rule, err
}

// with does something in the file system.
func (a *classAdmin) with(do func(ctx context.Context, t *admin.Target) error) error {
	mount := a.mount
	if mount == "" {
		mount = a.find.FileSystem(".", "/mnt/mfs")
	}
	err := a.find.With(mount, func(t *admin.Target) error { return do(a.cmd.Context(), t) })
	switch {
	case err == nil:
		return nil
	case a.mount == "" && mount == "varve:/":
		return fmt.Errorf("%w; the working directory is not on a mount: name one with -M", err)
	}
	return fmt.Errorf("%s: %w", output.Printable(mount), target.Reason(err, mount))
}

// classErrors are MooseFS's texts, which scripts look for.
var classErrors = map[status.Code]string{
	status.NotFound: "No such class", status.Exists: "Class name already in use", status.Busy: "Class in use",
	status.Perm: "Operation not permitted",
}

// classReason is MooseFS's text for an error, followed by what the master has added.
func classReason(err error) string {
	code := status.CodeOf(err)
	text, known := classErrors[code]
	if !known {
		return reasonText(err)
	}
	if e, ok := errors.AsType[*status.Error](err); ok && e.Detail != "" && (code == status.Busy || code == status.Perm) {
		text += " (" + output.Escape(e.Detail) + ")"
	}
	return text
}

// edit applies each of the edits, and prints MooseFS's line for it. done returns that line after a success; nil: "ok".
func (a *classAdmin) edit(verb string, edits []wire.EditClassArgs, done func(c *wire.ClassInfo) string) error {
	return a.with(func(ctx context.Context, t *admin.Target) error {
		for _, e := range edits {
			head := "storage class " + verb + " " + output.Printable(e.Name)
			if e.To != "" {
				head += "->" + output.Printable(e.To)
			}
			c, err := classes.Edit(ctx, t, e)
			switch {
			case errors.Is(err, status.Unsupported):
				return err
			case err != nil:
				a.failed = true
				fmt.Fprintf(os.Stderr, "%s: error: %s\n", head, classReason(err))
				continue
			case done == nil:
				fmt.Println(head + ": ok")
			default:
				fmt.Println(done(c))
			}
			if e.Action == wire.ClassCreate || e.Action == wire.ClassChange {
				classes.WarnDropped(c.Name, a.dropped)
				classes.WarnShortfalls(c)
			}
		}
		return nil
	})
}

// forEach returns the same edit for several classes.
func (a *classAdmin) forEach(action string, names []string) (edits []wire.EditClassArgs) {
	for _, name := range names {
		edits = append(edits, wire.EditClassArgs{Action: action, Name: name, Update: a.update})
	}
	return edits
}

func (a *classAdmin) create(names []string) error {
	u := &a.update
	if a.version3 && u.Keep == nil && u.Write == nil && u.Archive == nil && len(names) > 1 {
		u.Keep, names = &names[0], names[1:]
	}
	switch {
	case u.Keep == nil:
		return errors.New("option '-K' not specified: a class needs the labels of its copies")
	case a.version3 && u.Archive != nil && a.delay == nil:
		return errArchiveWithoutDelay
	}
	if err := a.readDefinition(); err != nil {
		return err
	}
	return a.edit("make", a.forEach(wire.ClassCreate, names), nil)
}

var errArchiveWithoutDelay = errors.New("option '-A' without '-d': say after how many days files are archived")

func (a *classAdmin) modify(names []string) error {
	if err := a.readDefinition(); err != nil {
		return err
	}
	edits := a.forEach(wire.ClassChange, names)
	if !a.version3 {
		return a.edit("change", edits, func(c *wire.ClassInfo) string {
			return "storage class changed: " + classes.Block4(0, c.Name, &c.ClassSpec)
		})
	}
	if err := a.checkDelays(names); err != nil {
		return err
	}
	return a.edit("change", edits, func(c *wire.ClassInfo) string {
		return "storage class change " + output.Printable(c.Name) + ": " + classes.Line3(&c.ClassSpec)
	})
}

// checkDelays refuses to add an archive without a delay. MooseFS 3 would never use it, and Varve after a day.
func (a *classAdmin) checkDelays(names []string) error {
	if u := &a.update; u.Archive == nil || *u.Archive == "" || a.delay != nil {
		return nil
	}
	var known []wire.ClassInfo
	err := a.with(func(ctx context.Context, t *admin.Target) (err error) {
		known, err = classes.List(ctx, t)
		return err
	})
	gainsArchive := func(c wire.ClassInfo) bool { return c.Archive == "" && slices.Contains(names, c.Name) }
	if slices.ContainsFunc(known, gainsArchive) {
		return errArchiveWithoutDelay
	}
	return err
}

func (a *classAdmin) remove(names []string) error {
	return a.edit("remove", a.forEach(wire.ClassRemove, names), nil)
}

func (a *classAdmin) clone(names []string) error {
	var edits []wire.EditClassArgs
	for _, to := range names[1:] {
		edits = append(edits, wire.EditClassArgs{Action: wire.ClassCopy, Name: names[0], To: to})
	}
	if a.version3 {
		return a.edit("copy", edits, nil)
	}
	return a.edit("clone", edits, nil)
}

func (a *classAdmin) rename(names []string) error {
	if len(names) != 2 {
		return errors.New("a class has one new name; put a name with spaces in quotes")
	}
	err := a.edit("move", []wire.EditClassArgs{{Action: wire.ClassRename, Name: names[0], To: names[1]}}, nil)
	if err == nil && a.failed && a.version3 {
		return ExitCode(255)
	}
	return err
}

func (a *classAdmin) longFlag(c *cobra.Command) {
	c.Flags().BoolVarP(&a.long, "long", "l", false, "say what each class means")
}

func (a *classAdmin) listFlags(c *cobra.Command) {
	a.longFlag(c)
	c.Flags().BoolVarP(&a.ignoreCase, "ignore-case", "i", false, "patterns match in either case")
	c.Flags().BoolP("all", "a", false, "without effect: all classes are listed")
}

// list takes a path, as in MooseFS 3, or patterns, as in MooseFS 4.
func (a *classAdmin) list(patterns []string) error {
	version4 := !a.version3 && (a.mount != "" || a.ignoreCase)
	if len(patterns) > 0 && !version4 && isPath(patterns[0]) {
		a.mount, patterns = cmp.Or(a.mount, patterns[0]), patterns[1:]
	}
	return a.with(func(ctx context.Context, t *admin.Target) error {
		known, err := classes.List(ctx, t)
		if err != nil {
			return err
		}
		known = slices.DeleteFunc(known, func(c wire.ClassInfo) bool { return !a.matches(patterns, c.Name) })
		for _, c := range known {
			switch {
			case !a.long:
				fmt.Println(output.Printable(c.Name))
			case version4:
				fmt.Println(classes.Block4(c.Number, c.Name, &c.ClassSpec))
			default:
				fmt.Printf("%s : %s\n", output.Printable(c.Name), classes.Line3(&c.ClassSpec))
			}
		}
		if len(known) == 0 {
			fmt.Println("No matching class found.")
		}
		return nil
	})
}

func isPath(arg string) bool {
	_, err := os.Stat(arg)
	return err == nil || strings.Contains(arg, "/") || strings.HasPrefix(arg, "varve:")
}

func (a *classAdmin) matches(patterns []string, name string) bool {
	return len(patterns) == 0 || slices.ContainsFunc(patterns, func(pattern string) bool {
		if a.ignoreCase {
			pattern, name = strings.ToLower(pattern), strings.ToLower(name)
		}
		fits, _ := path.Match(pattern, name) // what is no pattern can still be a name
		return fits || pattern == name
	})
}

// importClassesCommand is mfsimportsclass [-r] [-n FILE].
func importClassesCommand(name string) *cobra.Command {
	var file string
	var replace bool
	c := adminTool("create the storage classes that 'mfslistsclass -l' has printed", syntax{use: "[-r] [-n FILE]"},
		func(a *classAdmin, args []string) error {
			if len(args) > 0 {
				return errors.New("the file is named with -n; without it standard input is read")
			}
			entries, err := classes.ReadEntries(file)
			if err != nil {
				return err
			}
			return a.with(func(ctx context.Context, t *admin.Target) error { return a.importAll(ctx, t, entries, replace) })
		})(name)
	c.Flags().StringVarP(&file, "file", "n", "", "read this `file` instead of standard input")
	c.Flags().BoolVarP(&replace, "replace", "r", false, "change the classes that exist")
	return c
}

var importTexts = map[classes.Outcome]string{
	classes.Created: "has been created", classes.Replaced: "has been overwritten",
	classes.Skipped: "already exists - ignoring",
}

func (a *classAdmin) importAll(ctx context.Context, t *admin.Target, entries []classes.Entry, replace bool) error {
	for i := range entries {
		name := output.Printable(entries[i].Name)
		switch outcome, err := entries[i].Import(ctx, t, replace); {
		case errors.Is(err, status.Unsupported):
			return err
		case err != nil:
			a.failed = true
			fmt.Fprintf(os.Stderr, "error importing storage class %s: %s\n", name, classReason(err))
		default:
			fmt.Println("storage class", name, importTexts[outcome])
		}
	}
	return nil
}
