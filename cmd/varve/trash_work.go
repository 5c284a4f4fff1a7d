package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/varvefs/varve/admin"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// trashWork is TrashRestore or TrashPurge.
type trashWork func(t *admin.Target, ctx context.Context, args wire.TrashWorkArgs, each func(*wire.TrashWorkReply)) error

// trashInos is how many inodes one question names: it must fit into wire.ToolBuffer.
const trashInos = 500

func trashWorkCommand(use, short, help string, work trashWork) *cobra.Command {
	var f trashFilter
	var asJSON, every bool
	c := &cobra.Command{Use: use + " PATH...", Short: short, Long: sentence(short) + help + trashHelp + pathHelp, Args: cobra.MinimumNArgs(1)}
	f.flags(c, use == "restore")
	c.Flags().BoolVar(&every, "all", false, "every version, whoever removed it and why")
	addJSONFlag(c, &asJSON)
	s := addSettings(c, "cluster")
	c.RunE = func(c *cobra.Command, paths []string) error {
		filter, err := f.args(time.Now())
		if err = cmp.Or(refuseEmpty(c, paths), err); err != nil {
			return err
		}
		if every && filter.At != 0 {
			return errors.New("--all takes every version and --at those of one time; give one of them")
		}
		var args wire.TrashWorkArgs
		if only := (wire.TrashChoice{
			Name: filter.Name, Owner: filter.Owner, Kind: filter.Kind, After: filter.After, Before: filter.Before, At: filter.At, Every: every,
		}); only != (wire.TrashChoice{}) {
			args.Only = &only
		}
		find := &pathFinder{c: c, s: s}
		defer find.close()
		var errs []error
		for _, path := range paths {
			place := findTrashed(path)
			sum, err := workOn(c.Context(), find, place, args, work)
			if err != nil {
				errs = append(errs, fmt.Errorf("%s: %w", printable(path), reason(err, place.dir)))
			}
			if asJSON {
				errs = append(errs, printLine(path, sum))
			} else if err == nil || sum.Inodes > 0 {
				printTrashWork(path, use, sum)
			}
			if c.Context().Err() != nil {
				break
			}
		}
		return errors.Join(errs...)
	}
	return c
}

// workOn restores or purges what lies at a place.
func workOn(ctx context.Context, find *pathFinder, place trashPlace, args wire.TrashWorkArgs, work trashWork) (*wire.TrashWorkReply, error) {
	sum := &wire.TrashWorkReply{}
	if args.All = place.rest == ""; !args.All {
		args.Paths = []string{place.rest}
	}
	err := find.with(place.dir, func(t *admin.Target) error {
		defer showProgress("working on the trash", func() (uint64, uint64) { return sum.Inodes, 0 })()
		return work(t, ctx, args, func(r *wire.TrashWorkReply) {
			sum.Done, sum.Inodes, sum.Bytes = sum.Done+r.Done, sum.Inodes+r.Inodes, sum.Bytes+r.Bytes
			sum.Left, sum.Partial, sum.Items = sum.Left+r.Left, sum.Partial+r.Partial, append(sum.Items, r.Items...)
		})
	})
	errs := []error{err}
	for _, item := range sum.Items {
		switch {
		case item.Error == "":
		case item.Error == status.NotFound.Error():
			errs = append(errs, fmt.Errorf("%s is not in the trash; 'varve trash list' shows what is", printable(item.Path)))
		case item.Path == "" || item.Path == place.rest:
			errs = append(errs, errors.New(item.Error))
		default:
			errs = append(errs, fmt.Errorf("%s: %s", printable(item.Path), item.Error))
		}
	}
	return sum, errors.Join(errs...)
}

func printTrashWork(path, use string, r *wire.TrashWorkReply) {
	fmt.Printf("%s: %d files and directories, %s\n", printable(path), r.Inodes, strings.TrimSpace(numberFormat{letter: 'h'}.short(r.Bytes, inBytes)))
	for _, item := range r.Items {
		if item.Error == "" && item.To != "" && item.To != item.Path {
			fmt.Printf("  %s is now %s\n", printable(item.Path), printable(item.To))
		}
	}
	switch {
	case r.Left > 0 && use == "restore":
		fmt.Printf("  %d more stay in the trash: older versions, temporary files, or what was removed at another time.\n"+
			"  'varve trash list' shows them; restore them by their paths, with --at TIME or with --all.\n", r.Left)
	case r.Left > 0:
		fmt.Printf("  %d more stay in the trash as older versions; --all takes them, too.\n", r.Left)
	}
	warnPartial(path, r)
}

// warnPartial says so if directories have come back incomplete.
func warnPartial(path string, r *wire.TrashWorkReply) {
	if r.Partial > 0 {
		fmt.Fprintf(os.Stderr, "%s: warning: %d directories lack files that had expired, were purged, or were given up for space\n",
			printable(path), r.Partial)
	}
}
