// Package fileinfo implements the commands that examine files and directories: 'varve fileinfo', 'dirinfo',
// 'checkfile', 'filepaths' and 'filerepair'.
package fileinfo

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strconv"

	"github.com/spf13/cobra"
	"github.com/varvefs/varve/admin"
	"github.com/varvefs/varve/cmd/varve/internal/output"
	"github.com/varvefs/varve/cmd/varve/internal/settings"
	"github.com/varvefs/varve/cmd/varve/internal/target"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/wire"
)

// Command is 'varve fileinfo'.
func Command() *cobra.Command {
	return target.Inquiry("fileinfo", "show where the chunks of files are", (*admin.Target).FileInfo, func(path string, info *wire.FileInfo) {
		class := ""
		if info.Class != "" {
			class = fmt.Sprintf(" (class %s, state %s)", output.Printable(info.Class), info.State)
		}
		fmt.Printf("%s: %d bytes, goal %d%s\n", path, info.Size, info.Goal, class)
		for i := range info.Chunks {
			printChunk(os.Stdout, &info.Chunks[i])
		}
	})
}

// DirCommand is 'varve dirinfo'.
func DirCommand() *cobra.Command {
	return target.Inquiry("dirinfo", "show what is below directories, from counters", (*admin.Target).DirInfo, func(path string, d *wire.DirInfo) {
		fmt.Printf("%s:\n", path)
		for _, row := range []struct {
			name  string
			value uint64
		}{
			{"inodes", d.Inodes}, {"directories", d.Dirs}, {"files", d.Files}, {"symlinks", d.Links},
			{"others", d.Others}, {"chunks", d.Chunks}, {"length", d.Length}, {"size", d.Size}, {"realsize", d.Real},
		} {
			fmt.Printf(" %-12s %16d\n", row.name+":", row.value)
		}
	})
}

// CheckCommand is 'varve checkfile'.
func CheckCommand() *cobra.Command {
	return target.Inquiry("checkfile", "count the valid copies of the chunks of files", (*admin.Target).CheckFile, func(path string, k *wire.CheckFile) {
		fmt.Printf("%s:\n", path)
		printCheck(os.Stdout, k)
	})
}

// RepairCommand is 'varve filerepair'.
func RepairCommand() *cobra.Command {
	return target.Inquiry("filerepair", RepairShort, (*admin.Target).Repair, func(path string, r *wire.RepairReply) {
		PrintRepair(path, r, output.NumberFormat{Letter: 'n'})
	})
}

// PathsCommand is 'varve filepaths'.
func PathsCommand() *cobra.Command {
	const short = "show all paths of files and directories, or of inode numbers below the working directory's mount"
	var asJSON bool
	c := &cobra.Command{Use: "filepaths PATH|INODE...", Short: short, Long: output.Sentence(short) + target.Help, Args: cobra.MinimumNArgs(1)}
	target.AddJSONFlag(c, &asJSON)
	s := settings.Add(c, "cluster")
	c.RunE = func(c *cobra.Command, paths []string) error {
		find := target.NewFinder(c, s)
		defer find.Close()
		var errs []error
		for _, path := range paths {
			r, err := Paths(c.Context(), find, path)
			switch {
			case err != nil:
				errs = append(errs, fmt.Errorf("%s: %w", output.Printable(path), target.Reason(err, path)))
			case asJSON:
				errs = append(errs, output.JSONLine(path, r))
			default:
				PrintPaths(output.Printable(path), r)
			}
		}
		return errors.Join(errs...)
	}
	return c
}

// RepairShort describes a repair in help texts.
const RepairShort = "make files readable whose chunks are lost, with older copies, a stripe without its overlay, " +
	"or zeros; not while a chunkserver is away that may have them"

// PrintRepair prints what a repair has done to the chunks of a file.
func PrintRepair(path string, r *wire.RepairReply, f output.NumberFormat) {
	fmt.Printf("%s:\n", path)
	for _, row := range []struct {
		label string
		count uint64
	}{{"not changed:", r.Unchanged}, {"erased:", r.Erased}, {"repaired:", r.Repaired}} {
		fmt.Printf(" chunks %-13s%s\n", row.label, f.Column(row.count, output.InPieces))
	}
	if r.ZeroedBytes > 0 {
		fmt.Printf(" of the erased chunks that were searched for readable blocks, %d bytes are lost and read as zeros\n", r.ZeroedBytes)
	}
}

// Paths gives the paths of what path names or, if there is no such file, of the inode with this number.
func Paths(ctx context.Context, find *target.Finder, path string) (r *wire.PathsReply, err error) {
	number := uint64(0)
	if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) {
		number, _ = strconv.ParseUint(path, 10, 64)
	}
	place := path
	if number != 0 {
		place = "."
	}
	err = find.With(place, func(t *admin.Target) error {
		r, err = target.Await(ctx, func(ctx context.Context) (*wire.PathsReply, error) { return t.Paths(ctx, inode.Ino(number)) })
		return err
	})
	return r, err
}

// PrintPaths prints all paths of a file.
func PrintPaths(path string, r *wire.PathsReply) {
	fmt.Printf("%s:\n", path)
	for _, p := range r.Paths {
		fmt.Println(output.Printable(cmp.Or(p, "/")))
	}
}
