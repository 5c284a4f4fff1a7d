package mirrors

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"
	"github.com/varvefs/varve/cmd/varve/internal/output"
	"github.com/varvefs/varve/internal/json"
	"github.com/varvefs/varve/internal/mirror/receive"
	"github.com/varvefs/varve/internal/mirror/send"
	"github.com/varvefs/varve/internal/moosefs/transfer"
	"github.com/varvefs/varve/internal/units"
	"github.com/varvefs/varve/wire"
)

// shown is a line of status --json.
type shown struct {
	wire.Mirror
	Token string `json:"resume_token,omitempty"`
}

func statusCommand() *cobra.Command {
	const long = `The age is for how long the source may have changed since the newest complete snapshot. Without DIR the command
shows all mirrors, and only a few of the files that they lack.

`
	var asJSON bool
	c := dirCommand("status [DIR]", "show how current the mirrors are", long+dirHelp, cobra.MaximumNArgs(1), func(c *call) error {
		list, err := c.mirrors()
		if err == nil && len(list) == 0 && !asJSON {
			c.say("this cluster has no mirror; 'varve mirror add' makes one, and 'varve status' shows who mirrors this cluster")
		}
		for i := 0; err == nil && i < len(list); i++ {
			m := shown{Mirror: list[i]}
			if m.Credential = ""; m.Receipt != nil {
				m.Token = m.Receipt.Start.Token()
			}
			if asJSON {
				err = json.NewEncoder(c.out).Encode(m)
			} else {
				c.print(&m)
			}
		}
		return err
	})
	c.SuggestFor = []string{"list", "ls", "show"}
	c.Flags().BoolVar(&asJSON, "json", false, "print a line of JSON for each mirror")
	return c
}

func (c *call) mirrors() ([]wire.Mirror, error) {
	if c.cmd.Flags().NArg() > 0 {
		if err := c.openMirror(); err != nil {
			return nil, err
		}
		return []wire.Mirror{*c.found}, nil
	}
	if err := c.open(); err != nil {
		return nil, err
	}
	return receive.List(c.ctx, c.Client)
}

func (c *call) print(m *shown) {
	row := func(name, text string) { c.say("  %-9s %s", name, output.Escape(text)) }
	c.say("%s", output.Printable(m.Path))
	row("source", describeSettings(&m.MirrorSettings))
	newest := "none yet, after " + span(m.Age)
	if m.Newest != nil {
		newest = m.Newest.Name + ", age " + span(m.Age)
	}
	if m.Late {
		newest += ": LATE"
	}
	row("newest", newest)
	for _, path := range m.Lost {
		row("lacks", path)
	}
	if m.Newest != nil && m.Newest.Lost > len(m.Lost) {
		row("lacks", fmt.Sprint(m.Newest.Lost-len(m.Lost), " more"))
	}
	p := cmp.Or(m.Progress, &wire.MirrorProgress{})
	if m.Worker != "" {
		row("worker", m.Worker+", "+describeProgress(*p))
	} else if m.Source != "" {
		row("worker", "none; start one with 'systemctl enable --now varve-mirror'")
	}
	if p.Moved != "" {
		row("moved", describeMove(p.Moved))
	}
	if p.Failure != "" {
		row("failure", p.Failure)
	}
	if r := m.Receipt; r != nil {
		if row("in part", r.Snap.Name+", since "+time.Unix(0, r.Since).Format(time.DateTime)); m.Source == "" {
			row("resume", resumeHint(r))
		}
	}
	if v := m.Verified; v != nil {
		row("verified", fmt.Sprintf("%s, sample %.4g%%: %s", time.Unix(0, v.Time).Format(time.DateTime), 100*v.Sample, describeCounts(v)))
		if v.First != "" {
			row("differs", v.First)
		}
	} else if m.Source != "" {
		row("verified", "never")
	}
}

// resumeHint leaves out the names, which a stream has chosen, and a shell must not get.
func resumeHint(r *wire.Receipt) string {
	if transfer.IsOwn(r.Snap.Name) {
		return "repeat 'varve import run'"
	}
	return "repeat its 'varve send' with --resume " + r.Start.Token()
}

// span writes seconds with their two largest units.
func span(seconds int64) string {
	sizes := []int64{24 * 3600, 3600, 60, 1}
	const names = "dhms"
	for i, size := range sizes[:3] {
		if rest := seconds % size / sizes[i+1]; seconds >= size && rest > 0 {
			return fmt.Sprintf("%d%c%d%c", seconds/size, names[i], rest, names[i+1])
		} else if seconds >= size {
			return fmt.Sprintf("%d%c", seconds/size, names[i])
		}
	}
	return fmt.Sprint(seconds, "s")
}

func describeSettings(s *wire.MirrorSettings) string {
	text := "none (demoted, or made by 'varve receive' or 'varve import')"
	if s.Source != "" {
		text = s.Source + ", every " + span(int64(s.Every))
	}
	if text += ", keep " + cmp.Or(s.Keep, "all"); s.Limit != 0 {
		text += ", at most " + units.Bytes(s.Limit) + "/s"
	}
	if s.VerifyEvery != 0 {
		text += fmt.Sprintf(", verify %.4g%% every %s", 100*s.Sample, span(int64(s.VerifyEvery)))
	}
	return text
}

func describeMove(to string) string {
	return fmt.Sprintf("the source was moved to %q, so what is under its old path is not mirrored; move it back, or accept that "+
		"with 'varve mirror set DIR --moved'", to)
}

func describeProgress(p wire.MirrorProgress) string {
	text := cmp.Or(p.Doing, "idle")
	if p.Done+p.Left+p.Rate > 0 {
		text += fmt.Sprintf(": %s done, %s/s", units.Bytes(p.Done), units.Bytes(p.Rate))
	}
	if p.Left > 0 {
		text += fmt.Sprintf(", up to %s left", units.Bytes(p.Left))
	}
	return text
}

func describeResult(r *send.Result, took time.Duration) string {
	return fmt.Sprintf("%d records and %s of data (%s compressed), after %v",
		r.Records, units.Bytes(r.Bytes), units.Bytes(r.Packed), took.Round(10*time.Millisecond))
}

func (c *call) nameLost(files []send.LostFile) {
	for _, f := range files {
		c.warn("%s cannot be read: %s", output.Printable(f.Path), f.Why)
	}
}

func withSkipHint(err error) error {
	if _, ok := errors.AsType[*send.UnreadableError](err); ok {
		return fmt.Errorf("%w, or go on without it by 'varve mirror sync DIR --skip-unreadable'", err)
	}
	return err
}
