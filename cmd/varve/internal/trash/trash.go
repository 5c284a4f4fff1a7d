// Package trash implements 'varve trash': list, restore and purge. Package moosefs shares its paths and filters.
package trash

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/varvefs/varve/admin"
	"github.com/varvefs/varve/cmd/varve/internal/accounts"
	"github.com/varvefs/varve/cmd/varve/internal/moment"
	"github.com/varvefs/varve/cmd/varve/internal/output"
	"github.com/varvefs/varve/cmd/varve/internal/settings"
	"github.com/varvefs/varve/cmd/varve/internal/target"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// trashDir is where a mount shows what was removed.
const trashDir = ".trash"

// Place is a path that may not exist any more: a directory that does, and the rest.
type Place struct {
	Dir  string // as it was given
	Rest string // below it; empty: all that was removed there
}

// Find finds the directory to ask for a path. A path in the trash means the place where things were.
func Find(path string) Place {
	if inner, ok := strings.CutPrefix(path, "varve:"); ok {
		rest := strings.TrimPrefix(filepath.Clean("/"+inner), "/")
		if first, below, _ := strings.Cut(rest, "/"); first == trashDir {
			rest = below
		}
		return Place{Dir: "varve:/", Rest: rest}
	}
	st, err := os.Lstat(path)
	link := err == nil && st.Mode()&fs.ModeSymlink != 0 // as for rm, it means itself unless a slash follows
	path = filepath.Clean(path)
	place := Place{}
	for dir, rest := path, ""; ; dir = filepath.Dir(dir) {
		if filepath.Base(dir) == trashDir && isTrash(dir) {
			return Place{Dir: filepath.Dir(dir), Rest: rest}
		}
		top := dir == filepath.Dir(dir)
		if place.Dir == "" && (top || isDir(dir) && (!link || dir != path)) {
			place = Place{Dir: dir, Rest: rest}
		}
		if top {
			return place
		}
		rest = strings.TrimSuffix(filepath.Base(dir)+"/"+rest, "/")
	}
}

func isDir(path string) bool {
	st, err := os.Stat(path)
	return err == nil && st.IsDir()
}

// isTrash distinguishes the trash from an ordinary directory of the same name: its parent does not list it.
func isTrash(path string) bool {
	if !isDir(path) {
		return false
	}
	list, err := os.ReadDir(filepath.Dir(path))
	return err == nil && !slices.ContainsFunc(list, func(e fs.DirEntry) bool { return e.Name() == trashDir })
}

// Filter is what the options choose.
type Filter struct {
	Name, Owner, Since, Until, at, kind string
	inside                              bool
}

// flags adds the options, --at only with at.
func (f *Filter) flags(c *cobra.Command, at bool) {
	c.Flags().StringVarP(&f.Name, "name", "n", "", "only names that match this pattern, as in '*.c'")
	c.Flags().StringVarP(&f.Owner, "user", "u", "", "only what belongs to this user, by name or number")
	c.Flags().StringVar(&f.Since, "since", "", "only what was removed then or later: 2026-12-23, '2026-12-23 15:04', 15:04, or 3h for three hours ago")
	c.Flags().StringVar(&f.Until, "until", "", "only what was removed by then, written as for --since; 6m is six minutes, 180d half a year")
	if at {
		c.Flags().StringVar(&f.at, "at", "", "only what was there at this time: the directory as it was then")
	}
	c.Flags().StringVar(&f.kind, "type", "", "only this kind: file, directory, symlink or other")
}

// RefuseEmpty refuses paths and options that are empty, as an unset variable of a script leaves them: they would mean
// everything.
func RefuseEmpty(c *cobra.Command, paths []string) (err error) {
	if slices.Contains(paths, "") {
		return errors.New("a path is empty; write . for the working directory")
	}
	c.Flags().Visit(func(f *pflag.Flag) {
		if strings.TrimSpace(f.Value.String()) == "" {
			err = fmt.Errorf("--%s is empty; give it a value, or leave it out", f.Name)
		}
	})
	return err
}

// Args makes the question of the options.
func (f *Filter) Args(now time.Time) (wire.TrashListArgs, error) {
	args := wire.TrashListArgs{Name: f.Name, Inside: f.inside, Kind: strings.ToLower(strings.TrimSpace(f.kind))}
	if !slices.Contains([]string{"", "file", "directory", "symlink", "other"}, args.Kind) {
		return args, fmt.Errorf("--type %q: it must be file, directory, symlink or other", f.kind)
	}
	if _, err := filepath.Match(f.Name, ""); err != nil {
		return args, fmt.Errorf("--name %q: %w", f.Name, err)
	}
	if f.Owner != "" {
		uid, err := accounts.UserID(f.Owner)
		if err != nil {
			return args, err
		}
		args.Owner = &uid
	}
	for _, m := range []struct {
		text string
		end  bool
		to   *int64
	}{{f.Since, false, &args.After}, {f.Until, true, &args.Before}, {f.at, false, &args.At}} {
		if m.text == "" {
			continue
		}
		moment.NoteMinutes(m.text)
		t, err := moment.Parse(m.text, now, m.end)
		if err != nil {
			return args, err
		}
		if t.Year() < 1971 || t.Year() > 2261 {
			return args, fmt.Errorf("%q: the year must be from 1971 to 2261", m.text)
		}
		*m.to = t.UnixNano()
	}
	return args, nil
}

// List calls fn for each removed object that args choose below a place, in parts.
func List(ctx context.Context, t *admin.Target, args wire.TrashListArgs, fn func(e *wire.TrashEntry) error) error {
	for {
		r, err := target.Await(ctx, func(ctx context.Context) (*wire.TrashListReply, error) { return t.TrashList(ctx, args) })
		if err != nil {
			return err
		}
		for i := range r.Entries {
			if err := fn(&r.Entries[i]); err != nil {
				return err
			}
		}
		if args.From = r.Next; len(args.From) == 0 {
			return nil
		}
	}
}

// Command is 'varve trash'.
func Command() *cobra.Command {
	c := &cobra.Command{Use: "trash", Short: "list, restore and purge removed files and directories"}
	c.AddCommand(trashListCommand(),
		trashWorkCommand("restore", "put removed files and directories back where they were", restoreHelp, (*admin.Target).TrashRestore),
		trashWorkCommand("purge", "give up removed files and directories for good, and free their space", purgeHelp, (*admin.Target).TrashPurge))
	return c
}

const trashHelp = `A path is one that was removed, or a directory: then all that was removed below it is meant. A path in .trash works, too.
`

const restoreHelp = `A removed directory comes back as it was when its removal began. Into one that exists comes the newest version of each
name, without what was replaced by a rename, lock files and journals. The rest stays in the trash.
`

const purgeHelp = `Of a removed path with several versions the newest goes, unless a filter or --all is given.
`

func trashListCommand() *cobra.Command {
	const short = "list what was removed below directories, by default below the working directory"
	var f Filter
	var asJSON bool
	c := &cobra.Command{Use: "list [PATH...]", Short: short, Long: output.Sentence(short) + trashHelp + target.Help}
	f.flags(c, true)
	c.Flags().BoolVarP(&f.inside, "recursive", "r", false, "also all that is in directories which were removed as a whole")
	c.Flags().BoolVar(&asJSON, "json", false, "print a line of JSON for each; its field name has the path")
	s := settings.Add(c, "cluster")
	c.RunE = func(c *cobra.Command, paths []string) error {
		args, err := f.Args(time.Now())
		if err = cmp.Or(RefuseEmpty(c, paths), err); err != nil {
			return err
		}
		if len(paths) == 0 {
			paths = []string{"."}
		}
		find := target.NewFinder(c, s)
		defer find.Close()
		w := output.Table(os.Stdout)
		if !asJSON {
			fmt.Fprintln(w, "REMOVED\tEXPIRES\tOWNER\tSIZE\tBY\tPATH")
		}
		var errs []error
		for _, path := range paths {
			place := Find(path)
			args.Path = place.Rest
			var rows []wire.TrashEntry
			err := find.With(place.Dir, func(t *admin.Target) error {
				return List(c.Context(), t, args, func(e *wire.TrashEntry) error {
					if asJSON {
						return output.JSONLine(filepath.Join(place.Dir, e.Path), e)
					}
					rows = append(rows, *e)
					return nil
				})
			})
			accounts.Prefetch(accounts.Users, rows, func(e *wire.TrashEntry) uint32 { return e.Uid })
			accounts.Prefetch(accounts.Users, rows, func(e *wire.TrashEntry) uint32 { return *cmp.Or(e.ByUid, &e.Uid) })
			for i := range rows {
				errs = append(errs, printTrashEntry(w, place.Dir, &rows[i]))
			}
			if errors.Is(err, status.NotFound) {
				err = errors.New("it does not exist, and the trash has nothing of this path")
			}
			if err != nil {
				errs = append(errs, fmt.Errorf("%s: %w", output.Printable(path), target.Reason(err, place.Dir)))
			}
		}
		return errors.Join(append(errs, w.Flush())...)
	}
	return c
}

func printTrashEntry(w output.TableWriter, dir string, e *wire.TrashEntry) error {
	path := output.Printable(filepath.Join(dir, e.Path))
	if e.Kind == "directory" {
		path += "/"
	}
	_, err := fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\t%s\n", time.Unix(0, e.Removed).Format(time.DateTime),
		time.Unix(0, e.Expires).Format("2006-01-02 15:04"), output.Printable(accounts.UserName(e.Uid)),
		strings.TrimSpace(output.NumberFormat{Letter: 'h'}.Short(e.Size, output.InBytes)), output.Printable(removedBy(e)), path)
	return err
}

// removedBy is who has removed something, in one word: ann@node7:rm[4711].
func removedBy(e *wire.TrashEntry) string {
	by := "?"
	if e.ByUid != nil {
		by = accounts.UserName(*e.ByUid)
	}
	if e.ByHost != "" {
		by += "@" + e.ByHost
	}
	if e.ByPid != 0 {
		by += fmt.Sprintf(":%s[%d]", e.ByCommand, e.ByPid)
	}
	return strings.ReplaceAll(by, " ", "_")
}
