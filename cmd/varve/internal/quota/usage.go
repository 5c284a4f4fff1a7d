package quota

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/varvefs/varve/admin"
	"github.com/varvefs/varve/cmd/varve/internal/output"
	"github.com/varvefs/varve/cmd/varve/internal/settings"
	"github.com/varvefs/varve/cmd/varve/internal/target"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/json"
	"github.com/varvefs/varve/internal/units"
	"github.com/varvefs/varve/wire"
)

// usageFlags are those of 'varve quota usage'.
type usageFlags struct {
	sort   string
	top    uint
	asJSON bool
}

func usageCommand() *cobra.Command {
	var f usageFlags
	const short = "show what each user and group owns, with or without a quota"
	c := &cobra.Command{
		Use: "usage PATH", Short: short, Args: cobra.ExactArgs(1),
		Long: output.Sentence(short) + "It counts the whole file system, without trash and snapshots; PATH is any path in it. Root sees all\n" +
			"owners, unless it is mapped or its credential is for a subdirectory. Others see themselves and their\n" +
			"groups. " + target.Help,
		Example: "  varve quota usage --top 10 /mnt/varve",
	}
	columns := strings.Join(inode.UsageNames[:], ", ")
	c.Flags().StringVar(&f.sort, "sort", inode.UsageNames[inode.UsedReal], "the largest first, by one of "+columns)
	c.Flags().UintVar(&f.top, "top", 0, "show only so many users, and so many groups")
	c.Flags().BoolVar(&f.asJSON, "json", false, "print JSON")
	s := settings.Add(c, "cluster")
	c.RunE = func(c *cobra.Command, paths []string) error {
		if f.sort = strings.ToLower(f.sort); !slices.Contains(inode.UsageNames[:], f.sort) {
			return fmt.Errorf("--sort %s: there are %s", f.sort, columns)
		}
		return target.Each(c, s, paths, func(ctx context.Context, _ string, t *admin.Target) error {
			all := []wire.OwnerUsage{}
			for _, of := range []string{wire.QuotaOfUser, wire.QuotaOfGroup} {
				list, err := target.Await(ctx, func(ctx context.Context) ([]wire.OwnerUsage, error) { return t.Usage(ctx, of) })
				if err != nil {
					return err
				}
				all = append(all, f.largest(list)...)
			}
			return f.show(c.OutOrStdout(), all)
		})
	}
	return c
}

func (f *usageFlags) largest(list []wire.OwnerUsage) []wire.OwnerUsage {
	slices.SortStableFunc(list, func(a, b wire.OwnerUsage) int { return cmp.Compare(b.Used[f.sort], a.Used[f.sort]) })
	if f.top > 0 && f.top < uint(len(list)) {
		return list[:f.top]
	}
	return list
}

func (f *usageFlags) show(out io.Writer, list []wire.OwnerUsage) error {
	if f.asJSON {
		enc := json.NewEncoder(out)
		enc.SetIndent("", "  ")
		return enc.Encode(list)
	}
	owners := make([]wire.QuotaInfo, len(list))
	for i, o := range list {
		owners[i] = wire.QuotaInfo{Of: o.Of, ID: uint64(o.ID)}
	}
	prefetchQuotaOwners(owners)
	w := output.Table(out)
	fmt.Fprintln(w, "OWNER\tINODES\tLENGTH\tSIZE\tREALSIZE")
	for i, o := range list {
		fmt.Fprintf(w, "%s\t%d", quotaName(&owners[i]), o.Used[inode.UsageNames[inode.UsedInodes]])
		for _, name := range inode.UsageNames[inode.UsedLength:] {
			fmt.Fprint(w, "\t", units.Bytes(o.Used[name]))
		}
		fmt.Fprintln(w)
	}
	return w.Flush()
}
