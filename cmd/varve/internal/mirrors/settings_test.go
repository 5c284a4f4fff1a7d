package mirrors

import (
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/varvefs/varve/wire"
)

func TestChanges(t *testing.T) {
	for flags, want := range map[string]string{
		"every=15m":                     "s, every 15m, keep 9d, at most 1.0 MiB/s",
		"limit=None|keep=all":           "s, every 1h, keep all",
		"limit= 2 mib/s |every=1d":      "every 1d, keep 9d, at most 2.0 MiB/s",
		"verify-every=1w":               "verify 100% every 7d",
		"verify-every=90m|sample=0.7 %": "verify 0.7% every 1h30m",
		"every=0":                       "needs a time",
		"every=1500ms":                  "whole seconds",
		"every=200y":                    "at most a year",
		"limit=500":                     "bytes a second",
		"limit=100Mb/s":                 "bytes a second",
		"sample=3%":                     "give --verify-every",
		"sample=0.5":                    "a percentage",
		"sample=NaN%":                   "a percentage",
	} {
		var f changes
		c, s := &cobra.Command{}, wire.MirrorSettings{Source: "s", Every: 3600, Keep: "9d", Limit: 1 << 20}
		f.addTo(c)
		err := c.ParseFlags(strings.Split("--"+strings.ReplaceAll(flags, "|", "|--"), "|"))
		if err == nil {
			s, err = f.apply(s)
		}
		if got := describeSettings(&s); err == nil && !strings.HasSuffix(got, want) || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %s, %v", flags, got, err)
		}
	}
}
