package mirrors

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/varvefs/varve/cmd/varve/internal/output"
	"github.com/varvefs/varve/conf"
	"github.com/varvefs/varve/internal/mirror/pull"
	"github.com/varvefs/varve/internal/mirror/receive"
	"github.com/varvefs/varve/internal/security/credential"
	"github.com/varvefs/varve/wire"
)

// optional gives a command a flag whose value stays nil unless it is given.
func optional[T uint32 | uint64 | float64](c *cobra.Command, to **T, name, usage string, parse func(string) (T, error)) {
	c.Flags().Func(name, usage, func(text string) error {
		v, err := parse(strings.TrimSpace(text))
		*to = &v
		return err
	})
}

func valueOr[T uint32 | uint64 | float64](given *T, otherwise T) T {
	return *cmp.Or(given, &otherwise)
}

func isNone(text string) bool {
	return slices.Contains([]string{"none", "never", "off", "unlimited"}, strings.ToLower(text))
}

func parseInterval(text string) (uint32, error) {
	if isNone(text) {
		return 0, nil
	}
	v, err := conf.ParseDuration(text)
	d := time.Duration(v)
	if err == nil && (d%time.Second != 0 || d > 366*24*time.Hour) {
		err = errors.New("give whole seconds, and at most a year")
	}
	return uint32(d / time.Second), err
}

func parseRate(text string) (uint64, error) {
	if isNone(text) {
		return 0, nil
	}
	size, err := conf.ParseSize(strings.TrimSuffix(strings.ToLower(text), "/s"))
	if err != nil || size < 10_000 || strings.HasSuffix(text, "b/s") && text != strings.ToLower(text) { // Mb/s are bits
		return 0, errors.New("write bytes a second, as in 500MB/s and at least 10kB/s, or none for no limit")
	}
	return uint64(size), nil
}

func parseSample(text string) (float64, error) {
	number, percent := strings.CutSuffix(text, "%")
	v, err := strconv.ParseFloat(strings.TrimSpace(number), 64)
	if err == nil && v >= 0 && v <= 100 && (percent || v == 0) {
		return v / 100, nil
	}
	return 0, errors.New("write a percentage from 0% to 100%, as in 3%")
}

func addLimitFlag(c *cobra.Command, to **uint64) {
	optional(c, to, "limit", "highest `rate`, such as 500MB/s, or none", parseRate)
}

func addSampleFlag(c *cobra.Command, to **float64) {
	optional(c, to, "sample", "`share` of the data that a verification reads, such as 3% (default 100%)", parseSample)
}

// changes are the flags of add and set.
type changes struct {
	from, keep         string
	moved              bool
	every, verifyEvery *uint32
	limit              *uint64
	sample             *float64
}

func (f *changes) addTo(c *cobra.Command) {
	c.Flags().StringVar(&f.from, "from", "", "`file` that 'varve client add --mirror' has written at the source")
	optional(c, &f.every, "every", "`time` between two snapshots, such as 15m or 1d", parseInterval)
	c.Flags().StringVar(&f.keep, "keep", "", "`rule` for the snapshots to keep here, such as 48h,90d, or all; it applies at once")
	addLimitFlag(c, &f.limit)
	optional(c, &f.verifyEvery, "verify-every", "`time` between two verifications, such as 1d, or never", parseInterval)
	addSampleFlag(c, &f.sample)
}

func (f *changes) apply(s wire.MirrorSettings) (wire.MirrorSettings, error) {
	if s.VerifyEvery == 0 {
		s.Sample = 1
	}
	s.Every, s.Limit = valueOr(f.every, s.Every), valueOr(f.limit, s.Limit)
	s.VerifyEvery, s.Sample = valueOr(f.verifyEvery, s.VerifyEvery), valueOr(f.sample, s.Sample)
	if s.Keep = cmp.Or(f.keep, s.Keep); strings.EqualFold(s.Keep, "all") {
		s.Keep = ""
	}
	switch {
	case f.every != nil && s.Every == 0:
		return s, errors.New("--every needs a time, such as 15m; 'varve mirror remove' ends a mirror")
	case s.VerifyEvery == 0 && f.sample != nil:
		return s, errors.New("--sample is for regular verifications; give --verify-every, too")
	case s.VerifyEvery == 0:
		s.Sample = 0
	}
	if f.from == "" {
		return s, nil
	}
	file, err := credential.Read(f.from)
	if err == nil {
		s.Credential, s.Source = file.Text(), file.Name+"@"+strings.Join(file.Masters, ",")
	}
	return s, err
}

// checkSource refuses a source that the directory cannot follow. It holds and returns the snapshot that they have in
// common, if any, and notes the source's path.
func (c *call) checkSource(s *wire.MirrorSettings) (*wire.SnapInfo, error) {
	defer output.Progress("asking the source", nil)()
	source, err := c.Connect(c.ctx, s.Credential)
	if err != nil {
		return nil, err
	}
	defer source.Close()
	theirs, errThere := source.Snaps(c.ctx)
	ours, used, errHere := c.contents()
	path, errPath := source.Path(c.ctx)
	if err := cmp.Or(errThere, errHere, errPath); err != nil {
		return nil, err
	}
	s.Source = pull.WithPath(s.Source, path)
	old := cmp.Or(c.found, &wire.Mirror{}).Source
	switch here, there := pull.Common(ours, theirs); {
	case source.Client.Cluster() == c.Client.Cluster():
		return nil, errors.New("the credential is of this very cluster; run the command at the other site")
	case here != nil || strings.HasPrefix(old, source.Name+"@"):
		if there != nil && there.Lost > 0 {
			c.warn("the source never received %d files of the common snapshot, so they will be empty here, too; copy them to the "+
				"source from the snapshot %s", there.Lost, output.Printable(here.Name))
		}
		return here, source.Hold(c.ctx, there)
	case used && old == "":
		return nil, errors.New("the directory is not empty, and has no snapshot in common with the source; name a new one")
	case slices.ContainsFunc(theirs, source.Holds):
		return nil, fmt.Errorf("another mirror uses the credential %s, and each needs one of its own; if that mirror is gone, "+
			"revoke the credential at the source, and add it again", source.Name)
	}
	return nil, nil
}

func addCommand() *cobra.Command {
	const long = `DIR is made if it does not exist. If it is not empty it must have a snapshot in common with the source, as after
a promotion or 'varve receive'. What it has is then kept in a held snapshot. 'varve mirror run' does the pulling.

`
	var f changes
	c := dirCommand("add DIR", "make a directory the mirror of one in another cluster", long+dirHelp, cobra.ExactArgs(1), f.add)
	c.Example = "  varve mirror add /mnt/b/projects --from site-b.credential --every 15m --keep 48h,90d"
	c.SuggestFor = []string{"create"}
	f.addTo(c)
	return c
}

func (f *changes) add(c *call) error {
	if f.from == "" || f.every == nil || f.keep == "" {
		return errors.New("give a credential, an interval and a rule, as in --from site-b.credential --every 15m --keep 48h,90d")
	}
	s, err := f.apply(wire.MirrorSettings{})
	if err != nil {
		return err
	}
	if err := c.open(); err != nil {
		return err
	}
	if c.found != nil && c.found.Source != "" {
		return errors.New("it is a mirror already; 'varve mirror set' changes it")
	}
	common, err := c.checkSource(&s)
	if err != nil {
		return err
	}
	m, err := c.close(s)
	if err != nil {
		return err
	}
	c.say("%s mirrors %s", output.Printable(c.path), output.Escape(describeSettings(&m.MirrorSettings)))
	if common != nil {
		c.say("the sites have the snapshot %s in common; only the changes since then will travel", output.Printable(common.Name))
	}
	if m.Newest != nil && !m.Newest.Received {
		c.say("what the directory has now stays in %s, until 'varve mirror prune' removes that snapshot", c.snapPath(m.Newest))
	}
	c.say("the service varve-mirror pulls it; 'varve mirror sync' does so now")
	return nil
}

// close makes a mirror, and returns it.
func (c *call) close(s wire.MirrorSettings) (*wire.Mirror, error) {
	if err := await("waiting for the mounts that write there", func() error { return c.makeMirror(s) }); err != nil {
		return nil, err
	}
	m, err := receive.Get(c.ctx, c.dir)
	if m == nil && err == nil {
		err = errors.New("somebody has promoted it meanwhile; see 'varve events'")
	}
	return m, err
}

func (c *call) snapPath(s *wire.SnapInfo) string {
	return output.Printable(strings.TrimRight(c.path, "/") + "/.snapshot/" + s.Name)
}

func setCommand() *cobra.Command {
	const long = "What is not given stays as it is. A transfer goes on with the new settings.\n\n"
	var f changes
	c := dirCommand("set DIR", "change the settings of a mirror", long+dirHelp, cobra.ExactArgs(1), f.set)
	c.SuggestFor = []string{"change"}
	c.Flags().BoolVar(&f.moved, "moved", false, "accept that the directory has another path at the source")
	f.addTo(c)
	return c
}

func (f *changes) set(c *call) error {
	if *f == (changes{}) {
		return errors.New("give what is to change, such as --every 1h; 'varve mirror status' shows the settings")
	}
	if err := c.openMirror(); err != nil {
		return err
	}
	if c.found.Source == "" && *f != (changes{keep: f.keep}) {
		return errors.New("a mirror without a source has only --keep; 'varve mirror add' gives it one")
	}
	s, err := f.apply(c.found.MirrorSettings)
	if err == nil && (f.from != "" || f.moved) {
		_, err = c.checkSource(&s)
	}
	if err == nil {
		err = receive.Set(c.ctx, c.dir, s)
	}
	return err
}
