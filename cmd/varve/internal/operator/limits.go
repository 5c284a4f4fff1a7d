package operator

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/varvefs/varve/cmd/varve/internal/output"
	"github.com/varvefs/varve/cmd/varve/internal/settings"
	"github.com/varvefs/varve/conf"
	"github.com/varvefs/varve/internal/json"
	"github.com/varvefs/varve/internal/units"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// LimitsCommand is 'varve limits'.
func LimitsCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "limits",
		Short: "show or change how fast chunks are repaired and moved",
		Long: "Show or change how fast chunks are copied in the background. Repair has limits of its own;\n" +
			"drains, misplaced copies and rebalancing share those of moves. Each limit holds for each\n" +
			"chunkserver, and counts what it sends and what it receives. Changes hold at once and are kept\n" +
			"over restarts and failovers.",
		Example: "  varve limits\n  varve limits --move-rate 50MiB --move-disk-time 25%\n  varve limits --balance off",
		Args:    cobra.NoArgs,
	}
	var args wire.LimitsArgs
	var asJSON bool
	f := c.Flags()
	for name, l := range map[string]*wire.LimitArgs{"repair": &args.Repair, "move": &args.Move} {
		f.Func(name+"-rate", "`bytes` a second, as in 100MiB, or none", into(&l.Rate, parseRate))
		f.Func(name+"-disk-time", "`percent` of the disks' time with a copy under way, 1 to 100",
			into(&l.DiskTime, parsePercent))
	}
	f.Func("balance", "switch rebalancing between chunkservers `on|off`", into(&args.Balance, parseSwitch))
	f.Func("repair-reserve", "keep a fifth of the space from a repair that cannot fit while many disks are away: `on|off`",
		into(&args.RepairReserve, parseSwitch))
	f.BoolVar(&args.Reset, "reset", false, "return to the defaults")
	f.BoolVar(&asJSON, "json", false, "print JSON")
	s := settings.Add(c, "cluster")
	c.RunE = func(c *cobra.Command, _ []string) error {
		cl, err := settings.Dial(c, s)
		if err != nil {
			return err
		}
		defer cl.Close()
		limits, err := cl.Limits(c.Context(), args)
		switch {
		case status.CodeOf(err) == status.Unsupported:
			return fmt.Errorf("limits need this version on all masters: %w", err)
		case err != nil:
			return err
		case args.RepairReserve != nil && *args.RepairReserve == limits.NoRepairReserve:
			return errors.New("the leader is of an earlier version, which has no repair reserve")
		case asJSON:
			return json.NewEncoder(c.OutOrStdout()).Encode(limits)
		}
		return printLimits(c.OutOrStdout(), limits)
	}
	return c
}

// into makes the function of a flag whose value is nil unless it is given.
func into[T uint8 | uint64 | bool](value **T, parse func(string) (T, error)) func(string) error {
	return func(text string) error {
		v, err := parse(strings.ToLower(strings.TrimSpace(text)))
		*value = &v
		return err
	}
}

func parseRate(text string) (uint64, error) {
	if text == "none" || text == "unlimited" {
		return 0, nil
	}
	size, err := conf.ParseSize(strings.TrimSuffix(text, "/s"))
	if err != nil || size == 0 {
		return 0, errors.New("write bytes a second, as in 100MiB or 1GB/s, or none for no limit")
	}
	return uint64(size), nil
}

func parsePercent(text string) (uint8, error) {
	n, err := strconv.ParseUint(strings.TrimSpace(strings.TrimSuffix(text, "%")), 10, 8)
	if err != nil || n < 1 || n > 100 {
		return 0, errors.New("write a whole number of percent from 1 to 100, as in 25%")
	}
	return uint8(n), nil
}

func parseSwitch(text string) (bool, error) {
	if text != "on" && text != "off" {
		return false, errors.New("write on or off")
	}
	return text == "on", nil
}

func printLimits(out io.Writer, l *wire.Limits) error {
	w := output.Table(out)
	fmt.Fprintln(w, "FOR EACH CHUNKSERVER\tRATE\tDISK TIME")
	row := func(name string, l wire.Limit) {
		rate := ""
		if l.Rate > 0 {
			rate = units.Bytes(l.Rate) + "/s"
		}
		fmt.Fprintf(w, "%s\t%s\t%d %%\n", name, cmp.Or(rate, "no limit"), l.DiskTime)
	}
	row("repair", l.Repair)
	row("move (drain, misplaced, balance)", l.Move)
	if l.Balance {
		fmt.Fprintln(w, "\nrebalancing is on")
	} else {
		fmt.Fprintln(w, "\nrebalancing is paused")
	}
	if l.NoRepairReserve {
		fmt.Fprintln(w, "the repair reserve is off: a repair that cannot fit purges the trash and fills the disks")
	}
	return w.Flush()
}
