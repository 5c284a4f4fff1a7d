// Package clients implements 'varve client': it makes, lists, changes, rotates and revokes credentials. Private keys
// are made here and go into a file; the masters learn only their public halves. It also implements 'varve exports',
// whose passwords likewise reach the masters only as public keys.
package clients

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/varvefs/varve/admin"
	"github.com/varvefs/varve/cmd/varve/internal/output"
	"github.com/varvefs/varve/cmd/varve/internal/settings"
	"github.com/varvefs/varve/internal/json"
	"github.com/varvefs/varve/internal/security/auth"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// Command is 'varve client'.
func Command() *cobra.Command {
	c := &cobra.Command{
		Use:   "client",
		Short: "give clients credentials, change them and revoke them",
		Long: "A credential lets a client mount one directory without the cluster key. Its file is all that the\n" +
			"client needs; what it allows is kept by the masters, and can be changed or revoked at any time.",
	}
	c.AddCommand(addCommand(), listCommand(), changeCommand(), revokeCommand(), rotateCommand())
	return c
}

// cluster is the connection of one command.
type cluster struct {
	*admin.Client
	masters []string // as they are configured
}

// withCluster makes run the work of a command, and gives it the settings of the cluster.
func withCluster(c *cobra.Command, run func(ctx context.Context, cl cluster, args []string) error) *cobra.Command {
	s := settings.Add(c, "cluster")
	c.RunE = func(c *cobra.Command, args []string) error {
		f, err := s.LoadTool(c, "")
		if err != nil {
			return err
		}
		cl, err := settings.DialMasters(c, f, f.Cluster.Masters)
		if err != nil {
			return err
		}
		defer cl.Close()
		err = run(c.Context(), cluster{cl, f.Cluster.Masters}, args)
		if status.CodeOf(err) == status.Unsupported {
			return fmt.Errorf("credentials, exports and limits need this version on all masters and chunkservers: %w", err)
		}
		return err
	}
	return c
}

func addCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "add NAME --path DIR --out FILE", Short: "make a credential and its file", Args: cobra.ExactArgs(1),
		Long: "Make a credential for the directory DIR of the file system, and write its file. Whoever has the file\n" +
			"can mount with 'varve mount --credential FILE MOUNTPOINT'. It cannot be written again later.",
		Example: "  varve client add render --path /projects/film --map-root nobody:nogroup --out render.credential\n" +
			"  varve client add guest --path /pub --ro --from 10.1.0.0/16 --expires 30d --out guest.credential\n" +
			"  varve client add site-b --path /projects --mirror --out site-b.credential",
	}
	rule, out := addRuleFlags(c), addOutFlags(c)
	c.Flags().BoolVar(&rule.args.Mirror, "mirror", false,
		"for 'varve mirror' at another site: only read, take and hold snapshots of the directory")
	c.PreRunE = func(_ *cobra.Command, args []string) error {
		switch {
		case rule.args.Path == nil:
			return errors.New("say with --path which directory it is for; --path / is the whole file system")
		case out.name == "":
			return errors.New("say with --out into which file it goes")
		}
		return auth.CheckName(args[0])
	}
	return withCluster(c, func(ctx context.Context, cl cluster, args []string) error {
		info, err := out.write(c, cl.masters, func(key auth.PublicKey) (*wire.CredentialReply, error) {
			rule.args.Name, rule.args.Key = args[0], key.String()
			return cl.AddCredential(ctx, rule.args)
		})
		if err != nil {
			return err
		}
		printRule(out.messages(c), info)
		next := "the client, and there: varve mount --credential FILE MOUNTPOINT"
		if info.Mirror {
			next = "the other site, and there: varve mirror add DIR --from FILE"
		}
		if out.name != standardOutput {
			fmt.Fprintf(c.OutOrStdout(), "copy %s to %s\n", output.Printable(out.name), next)
		}
		return nil
	})
}

func changeCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "change NAME", Short: "change what a credential allows", Args: cobra.ExactArgs(1),
		Long: "Change what a credential allows; what no flag names stays, and so does its file. Mounts first write\n" +
			"what they have accepted, and then go on under the new rule. Those whose directory or address it no\n" +
			"longer covers are locked out. After --map-all was set or taken back, mount again.\n\n" +
			"Limits hold for all its mounts together, at once; none takes one back.",
		Example: "  varve client change render --ro\n  varve client change guest --rw --from any --expires never\n" +
			"  varve client change render --read-limit 2GB/s --write-limit 500MB/s --ops-limit 5000",
	}
	rule := addRuleFlags(c)
	rule.addOpposites(c)
	c.PreRunE = func(*cobra.Command, []string) error {
		if rule.args == (wire.CredentialArgs{}) {
			return errors.New("say what is to change; see 'varve client change --help'")
		}
		return nil
	}
	return withCluster(c, func(ctx context.Context, cl cluster, args []string) error {
		rule.args.Name = args[0]
		r, err := cl.ChangeCredential(ctx, rule.args)
		if err == nil {
			printRule(c.OutOrStdout(), &r.Credential)
			warnOfLosses(c, &r.Credential)
		}
		return err
	})
}

func revokeCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "revoke NAME", Short: "end a credential, and lock its mounts out", Args: cobra.ExactArgs(1),
		Long: "End a credential for good. Its mounts fail every access from now on, and lose what they have not\n" +
			"written, also of files that are closed; --write-out saves that. The name can be used again.",
		Example: "  varve client revoke stolen\n  varve client revoke guest --write-out",
	}
	writeOut := c.Flags().Bool("write-out", false,
		"first make it read-only, and give its mounts up to 30 s to write what they have accepted")
	return withCluster(c, func(ctx context.Context, cl cluster, args []string) error {
		if *writeOut {
			r, err := cl.ChangeCredential(ctx, wire.CredentialArgs{Name: args[0], ReadOnly: new(true)})
			if err != nil {
				return fmt.Errorf("%s is not revoked: %w", args[0], err)
			}
			warnOfLosses(c, &r.Credential)
		}
		r, err := cl.RevokeCredential(ctx, args[0])
		if err == nil {
			fmt.Fprintf(c.OutOrStdout(), "%s is revoked; mounts locked out: %d\n", args[0], r.Credential.Mounts)
			if r.Credential.Mirror {
				fmt.Fprintln(c.OutOrStdout(), "its holds are released; its snapshots are removed once nobody else holds them")
			}
			warnOfLosses(c, &r.Credential)
		}
		return err
	})
}

// warnOfLosses names the mounts that an order has left no time to write out.
func warnOfLosses(c *cobra.Command, k *wire.CredentialInfo) {
	if len(k.Unwritten) > 0 {
		warn(c, []string{"these mounts may have lost changes that they had not written yet, also of closed files; " +
			"the logs of their hosts say whether they have: " + strings.Join(k.Unwritten, ", ")})
	}
}

func rotateCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "rotate NAME --out FILE | --finish", Short: "replace the key of a credential", Args: cobra.ExactArgs(1),
		Long: "Replace the key of a credential while its mounts go on. --out writes a file with a second key; put\n" +
			"it in the place of the old one on every client. --finish then has the mounts read their files again, and\n" +
			"retires the old key if none of them still uses it.",
		Example: "  varve client rotate render --out render.new\n  varve client rotate render --finish",
	}
	var finish, force bool
	out := addOutFlags(c)
	c.Flags().BoolVar(&finish, "finish", false, "retire the old key")
	c.Flags().BoolVar(&force, "force", false,
		"with --finish: lock out the mounts that use the old key; with --out: replace a second key that is there")
	c.PreRunE = func(*cobra.Command, []string) error {
		if finish == (out.name != "") {
			return errors.New("give --out FILE for a new key, and later --finish to retire the old one")
		}
		return nil
	}
	return withCluster(c, func(ctx context.Context, cl cluster, args []string) error {
		order := wire.RotateArgs{Name: args[0], Force: force}
		if finish {
			return finishRotation(ctx, c, cl, order)
		}
		info, err := out.write(c, cl.masters, func(key auth.PublicKey) (*wire.CredentialReply, error) {
			order.Key = key.String()
			return cl.RotateCredential(ctx, order)
		})
		if err == nil {
			fmt.Fprintf(out.messages(c), "%s has two keys; replace its file on every client, "+
				"then run: varve client rotate %[1]s --finish\n", info.Name)
			if info.Mirror {
				fmt.Fprintln(out.messages(c), "the other site takes the file by 'varve mirror set DIR --from FILE'")
			}
			warnOfLosses(c, info)
		}
		return err
	})
}

// Mounts get rotationPatience to come back with the new key.
const (
	rotationPatience = 3 * time.Second
	rotationPoll     = 50 * time.Millisecond
)

// finishRotation retires the old key. Its first attempt makes the mounts that use it connect again.
func finishRotation(ctx context.Context, c *cobra.Command, cl cluster, order wire.RotateArgs) error {
	r, err := cl.RotateCredential(ctx, order)
	for end := time.Now().Add(rotationPatience); status.CodeOf(err) == status.Again; time.Sleep(rotationPoll) {
		list, listErr := cl.Credentials(ctx)
		if listErr != nil {
			return listErr
		}
		i := slices.IndexFunc(list.Credentials, func(k wire.CredentialInfo) bool { return k.Name == order.Name })
		switch {
		case i < 0 || len(list.Credentials[i].OldKeyUsers) == 0:
			r, err = cl.RotateCredential(ctx, order)
		case time.Now().After(end):
			return fmt.Errorf("these mounts have not shown the new key: %s; give them the new file, "+
				"or lock them out with --force", strings.Join(list.Credentials[i].OldKeyUsers, ", "))
		}
	}
	if err == nil {
		fmt.Fprintf(c.OutOrStdout(), "the old key of %s is retired\n", order.Name)
		warnOfLosses(c, &r.Credential)
	}
	return err
}

func listCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "list", Short: "list credentials, revoked keys and refused mounts", Args: cobra.NoArgs,
		Example: "  varve client list",
	}
	asJSON := c.Flags().Bool("json", false, "print JSON")
	return withCluster(c, func(ctx context.Context, cl cluster, _ []string) error {
		list, err := cl.Credentials(ctx)
		switch {
		case err != nil:
			return err
		case *asJSON:
			return json.NewEncoder(c.OutOrStdout()).Encode(list)
		}
		return printList(c.OutOrStdout(), list)
	})
}
