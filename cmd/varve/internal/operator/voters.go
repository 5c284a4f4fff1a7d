package operator

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/spf13/cobra"
	"github.com/varvefs/varve/admin"
	"github.com/varvefs/varve/cmd/varve/internal/settings"
	"github.com/varvefs/varve/conf"
	"github.com/varvefs/varve/status"
)

// standbyPatience is how long a handover waits for a standby that has missed a heartbeat, or is catching up.
const standbyPatience = 3 * time.Second

// HandoverCommand is 'varve master handover'.
func HandoverCommand() *cobra.Command {
	var to uint64
	c := &cobra.Command{
		Use:   "handover",
		Short: "make the leading master hand over to a standby",
		Long:  "Make the leading master hand over to a standby, before its host is taken down for example.\nMounts and chunkservers go over by themselves; nothing is lost.",
		Args:  cobra.NoArgs,
	}
	c.Flags().Uint64Var(&to, "to", 0, "number of the voter that should lead, as in 'varve status' (0: the standby that has most of the changelog)")
	s := settings.Add(c, "cluster")
	c.RunE = func(c *cobra.Command, _ []string) error {
		cl, err := settings.Dial(c, s)
		if err != nil {
			return err
		}
		defer cl.Close()
		ctx, cancel := context.WithTimeout(c.Context(), 10*time.Second)
		defer cancel()
		return awaitStandby(func() error {
			r, took, err := cl.Handover(ctx, to, nil)
			if err == nil {
				fmt.Fprintf(c.OutOrStdout(), "%s (%s) leads, after %v\n", r.Name, r.Addr, took.Round(time.Millisecond))
			}
			return err
		})
	}
	return c
}

// awaitStandby repeats a handover that the leader refuses for now.
func awaitStandby(handOver func() error) error {
	for begun := time.Now(); ; time.Sleep(100 * time.Millisecond) {
		if err := handOver(); status.CodeOf(err) != status.Again || time.Since(begun) >= standbyPatience {
			return err
		}
	}
}

// AddVoterCommand is 'varve master add'.
func AddVoterCommand() *cobra.Command {
	c := &cobra.Command{
		Use:     "add NUMBER HOST:PORT",
		Short:   "add a master or metalogger to the voters",
		Long:    "Add a master or metalogger to the voters. It must run, on an empty directory, with a number that no voter has had,\nand name the others in cluster.voters. It gets the changelog first and votes then.",
		Example: "  varve master add 4 192.0.2.4:9419",
		Args:    cobra.ExactArgs(2),
	}
	return changeVoters(c, func(ctx context.Context, cl *admin.Client, id uint64, args []string) (string, error) {
		addr, err := conf.ParseAddress(args[0], conf.VoterPort)
		if err != nil {
			return "", err
		}
		return "voter %d is a member; add it to cluster.voters on all hosts\n", cl.AddVoter(ctx, id, addr)
	})
}

// RemoveVoterCommand is 'varve master remove'.
func RemoveVoterCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "remove NUMBER",
		Short: "remove a master or metalogger from the voters",
		Long:  "Remove a master or metalogger from the voters, one that is lost for example. 'varve status' shows its NUMBER,\nwhich is not to be used again.",
		Args:  cobra.ExactArgs(1),
	}
	return changeVoters(c, func(ctx context.Context, cl *admin.Client, id uint64, _ []string) (string, error) {
		return "voter %d is no member any more; take it out of cluster.voters on all hosts\n", cl.RemoveVoter(ctx, id)
	})
}

// changeVoters gives c its run: change does the work for the voter with the
// number in the first argument, and returns what to say then.
func changeVoters(c *cobra.Command, change func(ctx context.Context, cl *admin.Client, id uint64, rest []string) (string, error)) *cobra.Command {
	s := settings.Add(c, "cluster")
	c.RunE = func(c *cobra.Command, args []string) error {
		id, err := strconv.ParseUint(args[0], 10, 32)
		if err != nil {
			return fmt.Errorf("voter %q: it must be a number, as in the column NUMBER of 'varve status'", args[0])
		}
		cl, err := settings.Dial(c, s)
		if err != nil {
			return err
		}
		defer cl.Close()
		said, err := change(c.Context(), cl, id, args[1:])
		if err != nil {
			return err
		}
		fmt.Fprintf(c.OutOrStdout(), said, id)
		return nil
	}
	return c
}
