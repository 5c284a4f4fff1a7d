package main

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"github.com/varvefs/varve/admin"
	"github.com/varvefs/varve/conf"
	"github.com/varvefs/varve/internal/json"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// dialAdmin connects a tool to the cluster that its settings name.
func dialAdmin(c *cobra.Command, s *settings) (*admin.Client, error) {
	f, err := s.loadTool(c, "")
	if err != nil {
		return nil, err
	}
	return dialMasters(c, f, f.Cluster.Masters)
}

// dialMasters connects a tool to these masters, with the key of a configuration.
func dialMasters(c *cobra.Command, f *conf.File, masters []string) (*admin.Client, error) {
	key, err := readToolKey(f.Cluster.KeyFile)
	if err != nil {
		return nil, err
	}
	cl, err := admin.Dial(c.Context(), masters, key)
	if err != nil {
		return nil, unreachable(err)
	}
	cl.Waiting = func() func() { return showProgress("waiting for the master", nil) }
	return cl, nil
}

// unreachable adds to the error of a connection to the masters what to look at when none answers.
func unreachable(err error) error {
	if code := status.CodeOf(err); code == status.Closed || code == status.Timeout {
		return fmt.Errorf("%w; does 'varve master' run there, and does the firewall let this port through?", err)
	}
	return err
}

// pathHelp is what 'PATH...' means to a tool.
const pathHelp = `A path on a mount is asked of that mount: no key is needed, and whoever owns a file may change it. varve:/PATH is a
path in the file system that the settings name, for when it is not mounted here.`

// pathTool is a command that does something for each path of its arguments, which it gets as it is to be printed.
func pathTool(use, short string, each func(ctx context.Context, path string, t *admin.Target) error) *cobra.Command {
	c := &cobra.Command{Use: use + " PATH...", Short: short, Long: sentence(short) + pathHelp, Args: cobra.MinimumNArgs(1)}
	s := addSettings(c, "cluster")
	c.RunE = func(c *cobra.Command, paths []string) error { return eachPath(c, s, paths, each) }
	return c
}

// sentence makes one of a command's short description, and begins another paragraph.
func sentence(short string) string { return strings.ToUpper(short[:1]) + short[1:] + ".\n\n" }

// inquiry is a command that asks something about each path and prints the answer as text, or as a line of JSON.
func inquiry[A any](use, short string, ask func(*admin.Target, context.Context) (*A, error), text func(path string, a *A)) *cobra.Command {
	var asJSON bool
	c := pathTool(use, short, func(ctx context.Context, path string, t *admin.Target) error {
		a, err := answer(ctx, func(ctx context.Context) (*A, error) { return ask(t, ctx) })
		switch {
		case err != nil:
			return err
		case asJSON:
			return printLine(path, a)
		}
		text(path, a)
		return nil
	})
	addJSONFlag(c, &asJSON)
	return c
}

func addJSONFlag(c *cobra.Command, to *bool) {
	c.Flags().BoolVar(to, "json", false, "print a line of JSON for each path; its field name has the path as it was given")
}

// printLine prints a struct as one line of JSON, with the path that it is about.
func printLine(path string, fields any) error {
	name, err := json.Marshal(path)
	if err != nil {
		return err
	}
	text, err := json.Marshal(fields)
	if err != nil {
		return err
	}
	comma := ","
	if len(text) == len("{}") {
		comma = ""
	}
	fmt.Printf("{\"name\":%s%s%s\n", name, comma, text[1:])
	return nil
}

func fileInfoCommand() *cobra.Command {
	return inquiry("fileinfo", "show where the chunks of files are", (*admin.Target).FileInfo, func(path string, info *wire.FileInfo) {
		fmt.Printf("%s: %d bytes, goal %d\n", path, info.Size, info.Goal)
		for _, ch := range info.Chunks {
			leased := ""
			if ch.Leased {
				leased = ", open for writing"
			}
			if ch.Shared {
				leased = ", shared with other files"
			}
			fmt.Printf("  chunk %d: %s version %d%s\n", ch.Index, ch.ID, ch.Version, leased)
			for i, k := range ch.Copies {
				fmt.Printf("    copy %d: %s on %s (%s)\n", i+1, k.State, k.Addr, k.Server)
			}
			if len(ch.Copies) == 0 {
				fmt.Println("    no copy")
			}
		}
	})
}

func dirInfoCommand() *cobra.Command {
	return inquiry("dirinfo", "show what is below directories, from counters", (*admin.Target).DirInfo, func(path string, d *wire.DirInfo) {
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

func checkFileCommand() *cobra.Command {
	return inquiry("checkfile", "count the valid copies of the chunks of files", (*admin.Target).CheckFile, func(path string, k *wire.CheckFile) {
		fmt.Printf("%s:\n", path)
		for copies, n := range k.Copies {
			if n > 0 {
				fmt.Printf(" chunks with %d copies: %12d\n", copies, n)
			}
		}
	})
}

func fileRepairCommand() *cobra.Command {
	return inquiry("filerepair", repairShort, (*admin.Target).Repair, func(path string, r *wire.RepairReply) {
		printRepair(path, r, numberFormat{letter: 'n'})
	})
}

func filePathsCommand() *cobra.Command {
	const short = "show all paths of files and directories, or of inode numbers below the working directory's mount"
	var asJSON bool
	c := &cobra.Command{Use: "filepaths PATH|INODE...", Short: short, Long: sentence(short) + pathHelp, Args: cobra.MinimumNArgs(1)}
	addJSONFlag(c, &asJSON)
	s := addSettings(c, "cluster")
	c.RunE = func(c *cobra.Command, paths []string) error {
		find := &pathFinder{c: c, s: s}
		defer find.close()
		var errs []error
		for _, path := range paths {
			r, err := filePaths(c.Context(), find, path)
			switch {
			case err != nil:
				errs = append(errs, fmt.Errorf("%s: %w", printable(path), reason(err, path)))
			case asJSON:
				errs = append(errs, printLine(path, r))
			default:
				printPaths(printable(path), r)
			}
		}
		return errors.Join(errs...)
	}
	return c
}
