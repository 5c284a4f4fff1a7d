package clients

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/varvefs/varve/cmd/varve/internal/output"
	"github.com/varvefs/varve/cmd/varve/internal/password"
	"github.com/varvefs/varve/codec"
	"github.com/varvefs/varve/conf"
	"github.com/varvefs/varve/internal/json"
	"github.com/varvefs/varve/internal/security/auth"
	"github.com/varvefs/varve/internal/security/exports"
	"github.com/varvefs/varve/wire"
)

// ExportsCommand is 'varve exports'.
func ExportsCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "exports",
		Short: "admit mounts by their address, with the mfsexports.cfg of MooseFS",
		Long: "Exports admit mounts that have neither the cluster key nor a credential, by their address and by a\n" +
			"password. The masters keep them; until some are loaded, no such mount comes in.",
	}
	c.AddCommand(loadExportsCommand(), listExportsCommand(), checkExportsCommand(), clearExportsCommand())
	return c
}

func loadExportsCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "load FILE", Short: "replace the exports by those of an mfsexports.cfg", Args: cobra.ExactArgs(1),
		Long: "Replace the exports by those of FILE, or with - of standard input. A wrong line changes nothing.\n" +
			"Mounts that are there first write what they have accepted, and then go on under their new line. Those\n" +
			"that no line admits are locked out. Names of users and groups are those of this host.",
		Example: "  varve exports load /etc/mfs/mfsexports.cfg",
	}
	asJSON := c.Flags().Bool("json", false, "print JSON")
	dryRun := c.Flags().BoolP("dry-run", "n", false, "only read the file, and show its exports")
	return withCluster(c, func(ctx context.Context, cl cluster, args []string) error {
		now, err := cl.Exports(ctx)
		if err != nil {
			return err
		}
		table, warnings, err := readExports(c.InOrStdin(), args[0], now.Cluster)
		if err != nil {
			return err
		}
		if *dryRun {
			now.Exports = nil
			for _, line := range table {
				now.Exports = append(now.Exports, wire.ExportInfo{Line: line})
			}
			warn(c, warnings)
			return printExports(c.OutOrStdout(), now, *asJSON)
		}
		return loadExports(c, cl, table, warnings, *asJSON)
	})
}

// maxExportsFile bounds a file with its comments.
const maxExportsFile = 8 << 20

// readExports reads a file for a cluster.
func readExports(in io.Reader, name, cluster string) (exports.Table, []string, error) {
	if name == "-" {
		name = "standard input"
	} else {
		f, err := os.Open(name)
		if err != nil {
			return nil, nil, err
		}
		defer f.Close()
		in = f
	}
	b, err := io.ReadAll(io.LimitReader(in, maxExportsFile+1))
	if err != nil {
		return nil, nil, err
	}
	if len(b) > maxExportsFile {
		return nil, nil, fmt.Errorf("%s has more than %d MiB; is it an mfsexports.cfg?", name, maxExportsFile>>20)
	}
	text, err := conf.DecodeText(name, b)
	if err != nil {
		return nil, nil, err
	}
	table, warnings, err := exportsParser(cluster).Parse(text)
	switch {
	case err != nil:
		return nil, nil, fmt.Errorf("%s was not loaded:\n%w", name, err)
	case len(table) == 0:
		return nil, nil, fmt.Errorf("%s has no export; 'varve exports clear' removes those that are loaded", name)
	}
	return table, warnings, nil
}

func exportsParser(cluster string) exports.Parser {
	known := map[exports.Password]exports.Verifier{}
	return exports.Parser{
		Owner: func(text string) (auth.User, error) {
			uid, gid, err := parseOwner(text)
			return auth.User{Uid: uid, Gid: gid}, err
		},
		Verifier: func(p exports.Password) exports.Verifier {
			if !known[p].Set() {
				known[p] = exports.Verifier(p.Key(cluster).Public())
			}
			return known[p]
		},
	}
}

func loadExports(c *cobra.Command, cl cluster, table exports.Table, warnings []string, asJSON bool) error {
	r, err := cl.LoadExports(c.Context(), wire.LoadExportsArgs{Table: codec.Append(nil, &table)})
	if err != nil {
		return err
	}
	r.Warnings = append(append([]string{}, warnings...), r.Warnings...)
	if warn(c, r.Warnings); asJSON {
		return json.NewEncoder(c.OutOrStdout()).Encode(r)
	}
	_, err = fmt.Fprintf(c.OutOrStdout(), "exports: %d; mounts with other rights now: %d, locked out: %d\n",
		r.Lines, r.Changed, r.LockedOut)
	return err
}

func warn(c *cobra.Command, warnings []string) {
	for _, text := range warnings {
		fmt.Fprintln(c.ErrOrStderr(), "varve: warning:", output.Printable(text))
	}
}

func clearExportsCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "clear", Short: "remove all exports, and lock their mounts out", Args: cobra.NoArgs,
		Long: "Remove all exports. Their mounts first write what they have accepted, and are then locked out.\n" +
			"Mounts with the cluster key or a credential go on.",
		Example: "  varve exports clear",
	}
	asJSON := c.Flags().Bool("json", false, "print JSON")
	return withCluster(c, func(_ context.Context, cl cluster, _ []string) error {
		return loadExports(c, cl, nil, nil, *asJSON)
	})
}

func listExportsCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "list", Short: "list the exports, and how many mounts each has", Args: cobra.NoArgs,
		Example: "  varve exports list",
	}
	asJSON := c.Flags().Bool("json", false, "print JSON")
	return withCluster(c, func(ctx context.Context, cl cluster, _ []string) error {
		list, err := cl.Exports(ctx)
		if err != nil {
			return err
		}
		return printExports(c.OutOrStdout(), list, *asJSON)
	})
}

func printExports(out io.Writer, list *wire.ExportList, asJSON bool) error {
	if asJSON {
		return json.NewEncoder(out).Encode(list)
	}
	w := output.Table(out)
	if len(list.Exports) == 0 {
		fmt.Fprintln(w, "there are no exports: a mount needs the cluster key or a credential")
	} else {
		fmt.Fprintln(w, "LINE\tADDRESS\tPATH\tMOUNTS\tOPTIONS")
	}
	for _, e := range list.Exports {
		fmt.Fprintf(w, "%d\t%s\t%s\t%d\t%s\n", e.Number, e.From, output.Printable(e.Path), e.Mounts, e.Options())
	}
	return w.Flush()
}

func checkExportsCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "check ADDRESS [PATH]", Short: "say whether a mount would come in, and why", Args: cobra.RangeArgs(1, 2),
		Long: "Say under which line a mount of PATH (default /; . for mfsmount -m) would come in from ADDRESS, and\n" +
			"what each line for that address has to do with it. The exit status is 1 if it would be refused.",
		Example: "  varve exports check 10.1.0.7 /projects/film\n  varve exports check 10.1.0.7 / -p",
	}
	var secret password.Source
	c.Flags().BoolVarP(&secret.Ask, "ask-password", "p", false, "ask for the mount's password")
	c.Flags().StringVar(&secret.Text, "password", "", "the mount's password")
	c.Flags().StringVar(&secret.MD5, "md5pass", "", "its MD5, in hexadecimal")
	c.Flags().StringVar(&secret.File, "password-file", "", "a `file` with the password in its first line")
	asJSON := c.Flags().Bool("json", false, "print JSON")
	return withCluster(c, func(ctx context.Context, cl cluster, args []string) (err error) {
		mount := wire.CheckExportsArgs{Address: strings.TrimSpace(args[0]), Path: "/"}
		if len(args) == 2 {
			mount.Path = strings.TrimPrefix(args[1], "varve:")
		}
		if mount.Password, err = verifierOf(ctx, cl, secret); err != nil {
			return err
		}
		choice, err := cl.CheckExports(ctx, mount)
		if err != nil {
			return err
		}
		return printChoice(c.OutOrStdout(), choice, *asJSON)
	})
}

// verifierOf is that of a password in a cluster; nil: none is given.
func verifierOf(ctx context.Context, cl cluster, secret password.Source) ([]byte, error) {
	if !secret.Given() {
		return nil, nil
	}
	p, err := secret.Get(ctx)
	if err != nil {
		return nil, err
	}
	list, err := cl.Exports(ctx)
	if err != nil {
		return nil, err
	}
	key := p.Key(list.Cluster).Public()
	return key[:], nil
}

// printChoice returns a refusal as an error.
func printChoice(out io.Writer, choice *wire.ExportChoice, asJSON bool) (err error) {
	lines := choice.Steps
	if e := choice.Export; e != nil {
		lines = append(lines, fmt.Sprintf("admitted by line %d: %s", e.Number, output.Printable(e.String())))
	}
	if asJSON {
		err = json.NewEncoder(out).Encode(choice)
	} else if len(lines) > 0 {
		_, err = fmt.Fprintln(out, strings.Join(lines, "\n"))
	}
	if err == nil && choice.Export == nil {
		return errors.New("refused: " + choice.Refusal)
	}
	return err
}
