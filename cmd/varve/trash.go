package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"
	"github.com/varvefs/varve/admin"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// trashDir is where a mount shows what was removed.
const trashDir = ".trash"

// trashPlace is a path that may not exist any more: a directory that does, and the rest.
type trashPlace struct {
	dir  string // as it was given
	rest string // below it; empty: all that was removed there
}

// findTrashed finds the directory to ask for a path. A path in .trash means the place where things were. whole: a file or directory
// that exists is meant itself, not what was removed below it.
func findTrashed(path string, whole bool) trashPlace {
	path = filepath.Clean(path)
	if before, after, ok := strings.Cut(path+"/", "/"+trashDir+"/"); ok {
		return trashPlace{dir: before + "/", rest: strings.TrimSuffix(after, "/")}
	}
	rest := ""
	for dir := path; ; dir = filepath.Dir(dir) {
		st, err := os.Stat(dir)
		if err == nil && st.IsDir() && (!whole || dir != path) || dir == filepath.Dir(dir) || errors.Is(err, fs.ErrPermission) {
			return trashPlace{dir: dir, rest: rest}
		}
		rest = strings.TrimSuffix(filepath.Base(dir)+"/"+rest, "/")
	}
}

// trashFilter is what the options choose.
type trashFilter struct {
	name, owner, since, until, kind string
	inside                          bool
}

func (f *trashFilter) flags(c *cobra.Command) {
	c.Flags().StringVarP(&f.name, "name", "n", "", "only names that match this pattern, as in '*.c'")
	c.Flags().StringVarP(&f.owner, "user", "u", "", "only what belongs to this user, by name or number")
	c.Flags().StringVar(&f.since, "since", "", "only what was removed then or later: 2026-12-23, '2026-12-23 15:04', 15:04, or 3h for three hours ago")
	c.Flags().StringVar(&f.until, "until", "", "only what was removed by then")
	c.Flags().StringVar(&f.kind, "type", "", "only this kind: file, directory, symlink or other")
}

// any says whether there is a choice at all.
func (f *trashFilter) any() bool {
	return f.name != "" || f.owner != "" || f.since != "" || f.until != "" || f.kind != ""
}

// args makes the question of the options.
func (f *trashFilter) args(now time.Time) (wire.TrashListArgs, error) {
	args := wire.TrashListArgs{Name: f.name, Inside: f.inside, Kind: f.kind}
	if _, err := filepath.Match(f.name, ""); err != nil {
		return args, fmt.Errorf("--name %q: %w", f.name, err)
	}
	if f.owner != "" {
		uid, err := userID(f.owner)
		if err != nil {
			return args, err
		}
		args.Owner = &uid
	}
	for _, m := range []struct {
		text string
		end  bool
		to   *int64
	}{{f.since, false, &args.After}, {f.until, true, &args.Before}} {
		if m.text == "" {
			continue
		}
		t, err := parseMoment(m.text, now, m.end)
		if err != nil {
			return args, err
		}
		*m.to = t.UnixNano()
	}
	return args, nil
}

// listTrash calls fn for each removed object that args choose below a place, in parts.
func listTrash(ctx context.Context, t *admin.Target, args wire.TrashListArgs, fn func(e *wire.TrashEntry) error) error {
	for {
		r, err := answer(ctx, func(ctx context.Context) (*wire.TrashListReply, error) { return t.TrashList(ctx, args) })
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

func trashCommand() *cobra.Command {
	c := &cobra.Command{Use: "trash", Short: "list, restore and purge removed files and directories"}
	c.AddCommand(trashListCommand(),
		trashWorkCommand("restore", "put removed files and directories back where they were", (*admin.Target).TrashRestore),
		trashWorkCommand("purge", "give up removed files and directories for good, and free their space", (*admin.Target).TrashPurge))
	return c
}

const trashHelp = `A path is one that was removed, or a directory: then all that was removed below it is meant. A path in .trash works, too.
`

func trashListCommand() *cobra.Command {
	const short = "list what was removed below directories, by default below the working directory"
	var f trashFilter
	var asJSON bool
	c := &cobra.Command{Use: "list [PATH...]", Short: short, Long: sentence(short) + trashHelp + pathHelp}
	f.flags(c)
	c.Flags().BoolVarP(&f.inside, "recursive", "r", false, "also all that is in directories which were removed as a whole")
	c.Flags().BoolVar(&asJSON, "json", false, "print a line of JSON for each; its field name has the path")
	s := addSettings(c, "cluster")
	c.RunE = func(c *cobra.Command, paths []string) error {
		args, err := f.args(time.Now())
		if err != nil {
			return err
		}
		if len(paths) == 0 {
			paths = []string{"."}
		}
		find := &pathFinder{c: c, s: s}
		defer find.close()
		w := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', 0)
		if !asJSON {
			fmt.Fprintln(w, "REMOVED\tEXPIRES\tOWNER\tSIZE\tPATH")
		}
		var errs []error
		for _, path := range paths {
			place := findTrashed(path, false)
			args.Path = place.rest
			var rows []wire.TrashEntry
			err := find.with(place.dir, func(t *admin.Target) error {
				return listTrash(c.Context(), t, args, func(e *wire.TrashEntry) error {
					if asJSON {
						return printLine(filepath.Join(place.dir, e.Path), e)
					}
					rows = append(rows, *e)
					return nil
				})
			})
			prefetchNames(hostUsers, rows, func(e *wire.TrashEntry) uint32 { return e.Uid })
			for i := range rows {
				errs = append(errs, printTrashEntry(w, place.dir, &rows[i]))
			}
			if err != nil {
				errs = append(errs, fmt.Errorf("%s: %w", printable(path), reason(err, place.dir)))
			}
		}
		return errors.Join(append(errs, w.Flush())...)
	}
	return c
}

func printTrashEntry(w *tabwriter.Writer, dir string, e *wire.TrashEntry) error {
	path := printable(filepath.Join(dir, e.Path))
	if e.Kind == "directory" {
		path += "/"
	}
	const form = "2006-01-02 15:04"
	_, err := fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\n", time.Unix(0, e.Removed).Format(form), time.Unix(0, e.Expires).Format(form),
		printable(userName(e.Uid)), strings.TrimSpace(numberFormat{letter: 'h'}.short(e.Size, inBytes)), path)
	return err
}

// trashWork is TrashRestore or TrashPurge.
type trashWork func(t *admin.Target, ctx context.Context, args wire.TrashWorkArgs, each func(*wire.TrashWorkReply)) error

// trashInos is how many inodes one question names: it must fit into wire.ToolBuffer.
const trashInos = 500

func trashWorkCommand(use, short string, work trashWork) *cobra.Command {
	var f trashFilter
	var asJSON bool
	c := &cobra.Command{Use: use + " PATH...", Short: short, Long: sentence(short) + trashHelp + pathHelp, Args: cobra.MinimumNArgs(1)}
	f.flags(c)
	addJSONFlag(c, &asJSON)
	s := addSettings(c, "cluster")
	c.RunE = func(c *cobra.Command, paths []string) error {
		filter, err := f.args(time.Now())
		if err != nil {
			return err
		}
		find := &pathFinder{c: c, s: s}
		defer find.close()
		var errs []error
		for _, path := range paths {
			place := findTrashed(path, false)
			if place.rest == "" && !strings.Contains(path, trashDir) && !strings.HasSuffix(path, "/") && !isDir(path) {
				place = findTrashed(path, true) // a newer file has the name
			}
			sum, err := workOn(c.Context(), find, place, filter, f.any(), work)
			if err != nil {
				errs = append(errs, fmt.Errorf("%s: %w", printable(path), reason(err, place.dir)))
			}
			if asJSON {
				errs = append(errs, printLine(path, sum))
			} else if err == nil || sum.Inodes > 0 {
				printTrashWork(path, sum)
			}
		}
		return errors.Join(errs...)
	}
	return c
}

func isDir(path string) bool {
	st, err := os.Stat(path)
	return err == nil && st.IsDir()
}

// workOn restores or purges what lies at a place. With a filter that is what it chooses.
func workOn(ctx context.Context, find *pathFinder, place trashPlace, filter wire.TrashListArgs, some bool, work trashWork) (*wire.TrashWorkReply, error) {
	sum := &wire.TrashWorkReply{}
	add := func(r *wire.TrashWorkReply) {
		sum.Done, sum.Inodes, sum.Bytes = sum.Done+r.Done, sum.Inodes+r.Inodes, sum.Bytes+r.Bytes
		sum.Items = append(sum.Items, r.Items...)
	}
	err := find.with(place.dir, func(t *admin.Target) error {
		defer showProgress("working on the trash", func() (uint64, uint64) { return sum.Inodes, 0 })()
		switch {
		case some:
			filter.Path, filter.Inside = place.rest, filter.Name != "" || filter.Kind != "" || filter.Owner != nil
			var inos []uint64
			if err := listTrash(ctx, t, filter, func(e *wire.TrashEntry) error { inos = append(inos, e.Ino); return nil }); err != nil {
				return err
			}
			for len(inos) > 0 {
				n := min(len(inos), trashInos)
				if err := work(t, ctx, wire.TrashWorkArgs{Inos: inos[:n]}, add); err != nil {
					return err
				}
				inos = inos[n:]
			}
			return nil
		case place.rest == "":
			return work(t, ctx, wire.TrashWorkArgs{All: true}, add)
		}
		return work(t, ctx, wire.TrashWorkArgs{Paths: []string{place.rest}}, add)
	})
	for _, item := range sum.Items {
		switch item.Error {
		case "":
		case status.NotFound.Error():
			err = errors.Join(err, fmt.Errorf("%s is not in the trash; 'varve trash list' shows what is", printable(item.Path)))
		default:
			err = errors.Join(err, fmt.Errorf("%s: %s", printable(item.Path), item.Error))
		}
	}
	return sum, err
}

func printTrashWork(path string, r *wire.TrashWorkReply) {
	fmt.Printf("%s: %d files and directories, %s\n", printable(path), r.Inodes, strings.TrimSpace(numberFormat{letter: 'h'}.short(r.Bytes, inBytes)))
	for _, item := range r.Items {
		if item.Error == "" && item.To != "" && item.To != item.Path {
			fmt.Printf("  %s is now %s\n", printable(item.Path), printable(item.To))
		}
	}
}
