package classes

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/spf13/cobra"
	"github.com/varvefs/varve/admin"
	"github.com/varvefs/varve/cmd/varve/internal/output"
	"github.com/varvefs/varve/conf"
	"github.com/varvefs/varve/internal/data/class"
	"github.com/varvefs/varve/internal/json"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// maxListing bounds the file that is imported: 255 classes take a fraction of it.
const maxListing = 8 << 20

// Outcome is what an import has done with a class.
type Outcome string

// The outcomes.
const (
	Created  Outcome = "created"
	Replaced Outcome = "replaced"
	Skipped  Outcome = "skipped" // it exists
)

func importCommand() *cobra.Command {
	var replace bool
	const short = "create the storage classes of a MooseFS, or of another Varve"
	const help = `FILE has what 'mfslistsclass -l' of MooseFS 3 or 4 prints, or 'varve class list --json'; without it, or
with -, standard input is read. Classes that exist are skipped. One that cannot be imported does not stop the others.

`
	c := tableCommand("import [FILE]", short, help, func(args []string) (func(*table) error, error) {
		entries, err := ReadEntries(strings.Join(args, ""))
		return func(t *table) error { return t.importAll(entries, replace) }, err
	})
	c.Args, c.Example = cobra.MaximumNArgs(1), "  ssh oldhost mfslistsclass -l /mnt/mfs | varve class import"
	c.Flags().BoolVarP(&replace, "replace", "r", false, "change the classes that exist")
	return c
}

func (t *table) importAll(entries []Entry, replace bool) error {
	var errs []error
	for i := range entries {
		e := &entries[i]
		name := output.Printable(e.Name)
		outcome, err := e.Import(t.ctx, t.target, replace)
		switch {
		case errors.Is(err, status.Unsupported) || errors.Is(err, status.Perm) || t.ctx.Err() != nil:
			return errors.Join(append(errs, err)...) // the others would fail alike
		case err != nil:
			errs = append(errs, fmt.Errorf("class %s is not imported: %w", name, err))
		case t.asJSON:
			errs = append(errs, output.JSONLine(e.Name, map[string]Outcome{"outcome": outcome}))
		case outcome != Skipped:
			fmt.Printf("class %s is %s\n", name, outcome)
		case !IsGoal(e.Name):
			fmt.Printf("class %s exists, and stays as it is; --replace changes it\n", name)
		}
	}
	return errors.Join(errs...)
}

// ReadEntries reads the classes of a file; of standard input if the name is empty or "-".
func ReadEntries(name string) ([]Entry, error) {
	file := os.Stdin
	if name == "" || name == "-" {
		if name = "standard input"; output.IsTerminal(file) {
			return nil, errors.New("name the file with the classes, or pipe them in")
		}
	} else {
		var err error
		if file, err = os.Open(name); err != nil {
			return nil, err
		}
		defer file.Close()
	}
	raw, err := io.ReadAll(io.LimitReader(file, maxListing+1))
	if err != nil {
		return nil, err
	}
	if len(raw) > maxListing {
		return nil, fmt.Errorf("%s is too large for a list of classes", name)
	}
	text, err := conf.DecodeText(name, raw)
	if err != nil {
		return nil, err
	}
	entries, err := parseEntries(text)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return entries, nil
}

// OfMooseFS returns a class of which definition has the fields of 'mfslistsclass -l', in the one line of MooseFS 3.
func OfMooseFS(name, definition string) Entry {
	entries, err := parseListing("class : " + definition) // a name may have any bytes
	if err != nil {
		return Entry{Name: name, Err: err}
	}
	entries[0].Name = name
	return entries[0]
}

func parseEntries(text string) (entries []Entry, err error) {
	if strings.HasPrefix(strings.TrimSpace(text), "[") {
		entries, err = parseJSON(text)
	} else {
		entries, err = parseListing(text)
	}
	if err == nil && len(entries) == 0 {
		err = errors.New("there is no class in it")
	}
	return entries, err
}

func parseJSON(text string) ([]Entry, error) {
	var list []wire.ClassInfo
	if err := json.Unmarshal([]byte(text), &list); err != nil {
		return nil, fmt.Errorf("it is not what 'varve class list --json' prints: %w", err)
	}
	entries := make([]Entry, len(list))
	for i, c := range list {
		entries[i] = Entry{Name: c.Name, Update: updateTo(c.ClassSpec)}
		entries[i].Err = ParseRules(&entries[i].Update, class.Parse)
	}
	return entries, nil
}

// Import creates the class or, with replace, changes it. It warns of what is lost, and of states that cannot be met.
func (e *Entry) Import(ctx context.Context, t *admin.Target, replace bool) (Outcome, error) {
	switch u := &e.Update; {
	case e.Err != nil:
		return "", e.Err
	case IsGoal(e.Name) && (*u.Keep != e.Name || *u.Write+*u.Archive+*u.Trash != "" || *u.AdminOnly):
		return "", fmt.Errorf("here the class %s always means that many copies on any chunkservers; "+
			"give it another name in the file", e.Name)
	case IsGoal(e.Name):
		return Skipped, nil
	}
	args, outcome := wire.EditClassArgs{Action: wire.ClassCreate, Name: e.Name, Update: e.Update}, Created
	info, err := Edit(ctx, t, args)
	if errors.Is(err, status.Exists) {
		if !replace {
			return Skipped, nil
		}
		args.Action, outcome = wire.ClassChange, Replaced
		info, err = Edit(ctx, t, args)
	}
	if err != nil {
		return "", err
	}
	WarnDropped(e.Name, e.Dropped)
	WarnShortfalls(info)
	return outcome, nil
}

// WarnDropped says on standard error which of MooseFS's options of a class are without effect.
func WarnDropped(name string, options []string) {
	if len(options) > 0 {
		fmt.Fprintf(os.Stderr, "class %s: Varve does not keep its %s\n", output.Printable(name), strings.Join(options, ", "))
	}
}

// WarnShortfalls says on standard error which states of a class cannot be met.
func WarnShortfalls(c *wire.ClassInfo) {
	for _, line := range Shortfalls(c) {
		fmt.Fprintln(os.Stderr, line)
	}
}
