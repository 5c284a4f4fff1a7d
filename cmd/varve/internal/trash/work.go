package trash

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
	"github.com/varvefs/varve/cmd/varve/internal/output"
	"github.com/varvefs/varve/cmd/varve/internal/settings"
	"github.com/varvefs/varve/cmd/varve/internal/target"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// Work is TrashRestore or TrashPurge.
type Work func(t *admin.Target, ctx context.Context, args wire.TrashWorkArgs, each func(*wire.TrashWorkReply)) error

// MaxInos is how many inodes one question names: it must fit into wire.ToolBuffer.
const MaxInos = 500

func trashWorkCommand(use, short, help string, work Work) *cobra.Command {
	var f Filter
	var asJSON, every bool
	c := &cobra.Command{Use: use + " PATH...", Short: short, Long: output.Sentence(short) + help + trashHelp + target.Help, Args: cobra.MinimumNArgs(1)}
	f.flags(c, use == "restore")
	c.Flags().BoolVar(&every, "all", false, "every version, whoever removed it and why")
	target.AddJSONFlag(c, &asJSON)
	s := settings.Add(c, "cluster")
	c.RunE = func(c *cobra.Command, paths []string) error {
		filter, err := f.Args(time.Now())
		if err = cmp.Or(RefuseEmpty(c, paths), err); err != nil {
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
		find := target.NewFinder(c, s)
		defer find.Close()
		var errs []error
		for _, path := range paths {
			place := Find(path)
			sum, err := workOn(c.Context(), find, place, args, work)
			if err != nil {
				errs = append(errs, fmt.Errorf("%s: %w", output.Printable(path), target.Reason(err, place.Dir)))
			}
			if asJSON {
				errs = append(errs, output.JSONLine(path, sum))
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
func workOn(ctx context.Context, find *target.Finder, place Place, args wire.TrashWorkArgs, work Work) (*wire.TrashWorkReply, error) {
	sum := &wire.TrashWorkReply{}
	if args.All = place.Rest == ""; !args.All {
		args.Paths = []string{place.Rest}
	}
	err := find.With(place.Dir, func(t *admin.Target) error {
		defer output.Progress("working on the trash", func() (uint64, uint64) { return sum.Inodes, 0 })()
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
			errs = append(errs, fmt.Errorf("%s is not in the trash; 'varve trash list' shows what is", output.Printable(item.Path)))
		case item.Path == "" || item.Path == place.Rest:
			errs = append(errs, errors.New(item.Error))
		default:
			errs = append(errs, fmt.Errorf("%s: %s", output.Printable(item.Path), item.Error))
		}
	}
	return sum, errors.Join(errs...)
}

func printTrashWork(path, use string, r *wire.TrashWorkReply) {
	fmt.Printf("%s: %d files and directories, %s\n", output.Printable(path), r.Inodes, strings.TrimSpace(output.NumberFormat{Letter: 'h'}.Short(r.Bytes, output.InBytes)))
	for _, item := range r.Items {
		if item.Error == "" && item.To != "" && item.To != item.Path {
			fmt.Printf("  %s is now %s\n", output.Printable(item.Path), output.Printable(item.To))
		}
	}
	switch {
	case r.Left > 0 && use == "restore":
		fmt.Printf("  %d more stay in the trash: older versions, temporary files, or what was removed at another time.\n"+
			"  'varve trash list' shows them; restore them by their paths, with --at TIME or with --all.\n", r.Left)
	case r.Left > 0:
		fmt.Printf("  %d more stay in the trash as older versions; --all takes them, too.\n", r.Left)
	}
	WarnPartial(path, r)
}

// WarnPartial says so if directories have come back incomplete.
func WarnPartial(path string, r *wire.TrashWorkReply) {
	if r.Partial > 0 {
		fmt.Fprintf(os.Stderr, "%s: warning: %d directories lack files that had expired, were purged, or were given up for space\n",
			output.Printable(path), r.Partial)
	}
}
