package moosefs

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/varvefs/varve/admin"
	"github.com/varvefs/varve/cmd/varve/internal/accounts"
	"github.com/varvefs/varve/cmd/varve/internal/output"
	"github.com/varvefs/varve/cmd/varve/internal/target"
	"github.com/varvefs/varve/cmd/varve/internal/trash"
	"github.com/varvefs/varve/wire"
)

// The tools for the trash of MooseFS 4. There only files are in the trash; here directories that were removed as a
// whole are, too, and come back with what is in them.

// trashListCommand is mfstrashlist [PATH] [-n GLOB] [-u UID] [-b BEGIN] [-e END] [-t f|d] [-l] [-x] [-s [-r A|E|L|N]].
func trashListCommand(name string) *cobra.Command {
	var f trash.Filter
	var kinds, same string
	var long, expand, pipe bool
	c := newTool("list removed files", syntax{use: "[PATH]"}, func(m *call, paths []string) error {
		args, err := f.Args(time.Now())
		if err = cmp.Or(trash.RefuseEmpty(m.cmd, paths), err); err != nil {
			return err
		}
		if len(paths) == 0 {
			paths = []string{"."}
		}
		place := trash.Find(paths[0])
		args.Path, args.Inside = place.Rest, expand || f.Name != "" || pipe && f.Owner != ""
		var list []wire.TrashEntry
		err = m.find.With(place.Dir, func(t *admin.Target) error {
			return trash.List(m.cmd.Context(), t, args, func(e *wire.TrashEntry) error {
				if strings.Contains(kinds, e.Kind[:1]) || e.Kind != "file" && e.Kind != "directory" {
					list = append(list, byName(e))
				}
				return nil
			})
		})
		switch {
		case err != nil:
			m.fail(paths[0], err)
		case pipe:
			list = oneOfSame(eachOnce(list, f.Owner == ""), same)
			fmt.Println(len(list))
			for _, e := range list {
				fmt.Println(e.Ino)
			}
		case len(list) == 0:
			fmt.Fprintln(os.Stderr, "nothing is in the trash that fits")
		default:
			if !expand && f.Name == "" {
				list = topLevel(list, place.Rest)
			}
			printTrashed(list, place.Dir, long)
		}
		return nil
	})(name)
	c.Flags().StringVarP(&f.Name, "name", "n", "", "only names that match this pattern; without it, only what lies directly in PATH")
	c.Flags().StringVarP(&f.Owner, "user", "u", "", "only what belongs to this user")
	c.Flags().StringVarP(&f.Since, "begin", "b", "", "only what was removed then or later: 15:04, 12/23, 26/12/23-15:04, or 3h for three hours ago")
	c.Flags().StringVarP(&f.Until, "end", "e", "", "only what was removed by then")
	c.Flags().StringVarP(&kinds, "type", "t", "fd", "f: files, d: directories")
	c.Flags().BoolVarP(&long, "long", "l", false, "inode, owner, group, size and time of removal, too")
	c.Flags().BoolVarP(&expand, "expand", "x", false, "all that is in directories, too")
	c.Flags().BoolVarP(&pipe, "pipe", "s", false, "print inodes for 'mfstrashrecover -s' or 'mfstrashpurge -s'")
	c.Flags().StringVarP(&same, "same", "r", "A", "with -s, of those that had the same path: A all, E the earliest, L the latest, N none")
	return c
}

// byName gives an entry the number that means its name, and no other one of the same file.
func byName(e *wire.TrashEntry) wire.TrashEntry {
	named := *e
	named.Ino = cmp.Or(e.Link, e.Ino)
	return named
}

// topLevel puts what lies deeper than below into the directories in which it was.
func topLevel(list []wire.TrashEntry, below string) (top []wire.TrashEntry) {
	at := map[string]int{}
	for _, e := range list {
		rest := strings.TrimPrefix(strings.TrimPrefix(e.Path, below), "/")
		first, _, deeper := strings.Cut(rest, "/")
		if !deeper {
			top = append(top, e)
			continue
		}
		dir := path.Join(below, first)
		i, ok := at[dir]
		if !ok {
			i, at[dir] = len(top), len(top)
			top = append(top, wire.TrashEntry{Path: dir, Kind: "directory"})
		}
		top[i].Size += e.Size
		top[i].Removed = max(top[i].Removed, e.Removed)
	}
	return top
}

// eachOnce leaves out what is in a directory of the list, since that stands for all in it. Without whole, where that
// might be other users' files, it leaves out the directories instead.
func eachOnce(list []wire.TrashEntry, whole bool) []wire.TrashEntry {
	dir := ""
	return slices.DeleteFunc(list, func(e wire.TrashEntry) bool {
		if dir != "" && strings.HasPrefix(e.Path, dir) {
			return true
		}
		if dir = ""; e.Kind == "directory" && whole {
			dir = e.Path + "/"
		}
		return e.Kind == "directory" && !whole && e.Inodes > 1
	})
}

// oneOfSame chooses among those that were removed under the same path.
func oneOfSame(list []wire.TrashEntry, which string) []wire.TrashEntry {
	if strings.EqualFold(which, "A") {
		return list
	}
	was := func(e *wire.TrashEntry) string {
		if e.Was == "" {
			return e.Path
		}
		return path.Join(path.Dir(e.Path), e.Was)
	}
	type ends struct{ earliest, latest wire.TrashEntry }
	same := map[string]ends{}
	for _, e := range list {
		of, met := same[was(&e)]
		if !met || e.Removed < of.earliest.Removed {
			of.earliest = e
		}
		if !met || e.Removed >= of.latest.Removed {
			of.latest = e
		}
		same[was(&e)] = of
	}
	return slices.DeleteFunc(list, func(e wire.TrashEntry) bool {
		switch of := same[was(&e)]; {
		case strings.EqualFold(which, "E"):
			return of.earliest.Ino != e.Ino
		case strings.EqualFold(which, "L"):
			return of.latest.Ino != e.Ino
		default:
			return of.earliest.Ino != of.latest.Ino
		}
	})
}

func printTrashed(list []wire.TrashEntry, dir string, long bool) {
	if long {
		accounts.Prefetch(accounts.Users, list, func(e *wire.TrashEntry) uint32 { return e.Uid })
		accounts.Prefetch(accounts.Groups, list, func(e *wire.TrashEntry) uint32 { return e.Gid })
	}
	for _, e := range list {
		name := output.Printable(filepath.Join(dir, e.Path))
		if e.Kind == "directory" {
			name += "/"
		}
		if long {
			ino, owner, group := "?", "?", "?"
			if e.Ino != 0 {
				ino, owner, group = fmt.Sprint(e.Ino), output.Printable(accounts.UserName(e.Uid)), output.Printable(accounts.GroupName(e.Gid))
			}
			fmt.Printf("%10s  %-8s  %-8s  %12d  %s  ", ino, owner, group, e.Size, time.Unix(0, e.Removed).Format("2006-01-02 15:04"))
		}
		fmt.Println(name)
	}
}

// trashWorkCommand is mfstrashrecover and mfstrashpurge [MOUNT] -p PATH...|-i INODE...|-s.
func trashWorkCommand(verb string, work trash.Work) func(name string) *cobra.Command {
	return func(name string) *cobra.Command {
		var paths, numbers []string
		var pipe bool
		var into string
		c := newTool(verb+" removed files and directories", syntax{use: "[MOUNT] -p PATH... | -i INODE... | -s"}, func(m *call, rest []string) error {
			mount := "."
			if len(rest) > 0 && len(os.Args) > 1 && !strings.HasPrefix(os.Args[1], "-") {
				mount, rest = rest[0], rest[1:]
			}
			var inos []uint64
			var err error
			switch {
			case pipe:
				inos, err = readInodes(os.Stdin)
			case len(numbers) > 0:
				numbers = append(numbers, rest...)
				inos, err = readInodes(strings.NewReader(fmt.Sprintln(len(numbers)) + strings.Join(numbers, "\n")))
			default:
				paths = append(paths, rest...)
			}
			if err = cmp.Or(trash.RefuseEmpty(m.cmd, paths), err); err != nil {
				return err
			}
			if len(paths)+len(inos) == 0 && !pipe {
				return fmt.Errorf("neither -p, -i nor -s is given; see '%s --help'", m.cmd.Name())
			}
			if !pipe && !confirmed(verb, len(paths)+len(inos)) {
				return nil
			}
			for _, p := range paths {
				if !filepath.IsAbs(p) {
					p = filepath.Join(mount, p)
				}
				m.work(p, into, nil, work)
			}
			for len(inos) > 0 {
				n := min(len(inos), trash.MaxInos)
				m.work(mount, into, inos[:n], work)
				inos = inos[n:]
			}
			return nil
		})(name)
		c.Flags().StringArrayVarP(&paths, "path", "p", nil, "path that was removed; more may follow")
		c.Flags().StringArrayVarP(&numbers, "inode", "i", nil, "inode, as mfstrashlist -l shows it; more may follow")
		c.Flags().BoolVarP(&pipe, "pipe", "s", false, "read inodes from 'mfstrashlist -s'")
		if verb == "recover" {
			c.Flags().StringVarP(&into, "directory", "d", "", "put them into this directory, not where they were")
		}
		return c
	}
}

// work restores or purges a path or, if there are any, inodes.
func (m *call) work(path, into string, inos []uint64, work trash.Work) {
	ctx, place := m.cmd.Context(), trash.Find(path)
	args := wire.TrashWorkArgs{Inos: inos}
	if len(inos) == 0 {
		if args.Paths = []string{place.Rest}; place.Rest == "" {
			args.Paths, args.All = nil, true
		}
	}
	err := m.find.With(place.Dir, func(t *admin.Target) error {
		if into == "" {
			return m.workOnce(ctx, t, args, work)
		}
		if len(args.Inos) == 0 {
			var list []wire.TrashEntry
			add := func(e *wire.TrashEntry) error { list = append(list, byName(e)); return nil }
			if err := trash.List(ctx, t, wire.TrashListArgs{Path: place.Rest}, add); err != nil {
				return err
			}
			for _, e := range oneOfSame(list, "L") {
				args.Inos = append(args.Inos, e.Ino)
			}
		}
		return m.find.With(into, func(t *admin.Target) error {
			for some := range slices.Chunk(args.Inos, trash.MaxInos) {
				if err := m.workOnce(ctx, t, wire.TrashWorkArgs{Inos: some, Into: true}, work); err != nil {
					return err
				}
			}
			return nil
		})
	})
	if err != nil {
		m.fail(path, err)
	}
}

// workOnce puts one question and prints what became of its objects.
func (m *call) workOnce(ctx context.Context, t *admin.Target, args wire.TrashWorkArgs, work trash.Work) error {
	return work(t, ctx, args, func(r *wire.TrashWorkReply) {
		trash.WarnPartial(m.cmd.Name(), r)
		for _, item := range r.Items {
			name := item.Path
			if name == "" {
				name = fmt.Sprint(item.Ino)
			}
			if item.Error != "" {
				m.fail(name, errors.New(item.Error))
			} else if item.To != "" && item.To != item.Path {
				fmt.Printf("%s: is now %s\n", output.Printable(name), output.Printable(item.To))
			}
		}
	})
}

// readInodes reads their number, and then so many.
func readInodes(from io.Reader) ([]uint64, error) {
	in := bufio.NewReader(from)
	var n int
	if _, err := fmt.Fscan(in, &n); err != nil {
		return nil, fmt.Errorf("standard input is not what 'mfstrashlist -s' prints: %w", err)
	}
	var inos []uint64
	for range n {
		var ino uint64
		if _, err := fmt.Fscan(in, &ino); err != nil {
			return nil, fmt.Errorf("inode %d of %d: %w", len(inos)+1, n, err)
		}
		inos = append(inos, ino)
	}
	return inos, nil
}

// confirmed asks before something is done.
func confirmed(verb string, n int) bool {
	fmt.Printf("%s %d files and directories? [y/N] ", verb, n)
	line, _ := bufio.NewReader(os.Stdin).ReadString('\n')
	return strings.HasPrefix(strings.ToLower(strings.TrimSpace(line)), "y")
}

// sustainedCommand is mfssustainedlist [PATH] [-u UID] [-x].
func sustainedCommand(name string) *cobra.Command {
	var owner string
	var all bool
	c := newTool("list files that were removed and are open still", syntax{use: "[PATH]"}, func(m *call, paths []string) error {
		if len(paths) == 0 {
			paths = []string{"."}
		}
		var uid *uint32
		if owner != "" {
			id, err := accounts.UserID(owner)
			if err != nil {
				return err
			}
			uid = &id
		}
		m.each(paths[:1], allKinds, func(ctx context.Context, _ string, t *admin.Target) error {
			r, err := target.Await(ctx, func(ctx context.Context) (*wire.SustainedReply, error) { return t.Sustained(ctx, uid) })
			if err != nil {
				return err
			}
			accounts.Prefetch(accounts.Users, r.Files, func(f *wire.SustainedFile) uint32 { return f.Uid })
			const few = 4
			for _, f := range r.Files {
				fmt.Printf("inode: %d  owner: %s  size: %d\n", f.Ino, output.Printable(accounts.UserName(f.Uid)), f.Size)
				for i, mount := range f.Mounts {
					if i == few && !all {
						fmt.Printf("    and %d more\n", len(f.Mounts)-few)
						break
					}
					fmt.Printf("    %s\n", output.Printable(mount))
				}
			}
			return nil
		})
		return nil
	})(name)
	c.Flags().StringVarP(&owner, "user", "u", "", "only those of this user")
	c.Flags().BoolVarP(&all, "expand", "x", false, "all mounts, however many have the file open")
	return c
}
