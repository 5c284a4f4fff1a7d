package operator

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/varvefs/varve/admin"
	"github.com/varvefs/varve/cmd/varve/internal/moment"
	"github.com/varvefs/varve/cmd/varve/internal/output"
	"github.com/varvefs/varve/cmd/varve/internal/settings"
	"github.com/varvefs/varve/internal/json"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

const (
	eventsShown    = 50              // without --count and --since
	followEvery    = time.Second     // --follow asks so often
	followPatience = 5 * time.Second // and then turns to the other masters
)

// EventsCommand is 'varve events'.
func EventsCommand() *cobra.Command {
	var (
		args           wire.EventsArgs
		since          string
		kinds          []string
		follow, asJSON bool
	)
	c := &cobra.Command{
		Use: "events [SUBJECT]", Short: "list what has happened in the cluster, and who has ordered it",
		Long: "List what has happened in the cluster, and who has ordered it, the newest last. SUBJECT is a master\n" +
			"or a class as the list names it, or HOST[:PORT][/DIR], by name or address: the chunkservers there with\n" +
			"their disks, or one disk.\n\nThe kinds of events:\n" + kindList(),
		Example: "  varve events --since 12h\n  varve events --kind disk,server-lost --follow\n" +
			"  varve events store7",
		Args: cobra.MaximumNArgs(1),
	}
	f := c.Flags()
	f.StringVar(&since, "since", "", "only events from this `time` on: 2026-12-23, '2026-12-23 15:04', 15:04, or 3h ago")
	f.StringSliceVar(&kinds, "kind", nil, "only events of these `kinds`, or of all that begin with such a word")
	f.IntVarP(&args.Count, "count", "n", eventsShown, "only so many of the newest; 0, and the default with --since: all")
	f.BoolVarP(&follow, "follow", "f", false, "go on printing events as they come, also after a failover")
	f.BoolVar(&asJSON, "json", false, "print a line of JSON for each event")
	s := settings.Add(c, "cluster")
	c.RunE = func(c *cobra.Command, subject []string) error {
		args.Kind, args.Subject = strings.Join(kinds, ","), strings.Join(subject, "")
		if f.Changed("since") {
			t, err := moment.Parse(since, time.Now(), false)
			if err != nil {
				return fmt.Errorf("--since: %w", err)
			}
			if args.Since = nanosOf(t); !f.Changed("count") {
				args.Count = 0
			}
		}
		source := &eventSource{dial: func() (*admin.Client, error) { return settings.Dial(c, s) }}
		defer source.close()
		p := &eventPrinter{out: c.OutOrStdout(), notes: c.ErrOrStderr(), json: asJSON}
		list, err := source.ask(c.Context(), args)
		if err == nil {
			err = p.first(list, follow)
		}
		if err != nil || !follow {
			return err
		}
		args.After, args.Count = list.Last, 0
		return p.follow(c.Context(), source, args)
	}
	return c
}

// nanosOf is t.UnixNano, also for the years that this cannot express.
func nanosOf(t time.Time) int64 { return int64(t.Sub(time.Unix(0, 0))) }

// kindList has a line for each topic of events.
func kindList() string {
	var lines []string
	var last string
	for _, k := range wire.EventKinds() {
		if k.Topic() != last {
			lines, last = append(lines, " "), k.Topic()
		}
		lines[len(lines)-1] += " " + string(k)
	}
	return strings.Join(lines, "\n")
}

// eventSource asks a master for events. After an error it connects anew, to whichever leads by then.
type eventSource struct {
	dial   func() (*admin.Client, error)
	client *admin.Client // nil: not connected
}

func (s *eventSource) ask(ctx context.Context, args wire.EventsArgs) (list *wire.EventList, err error) {
	if s.client == nil {
		if s.client, err = s.dial(); err != nil {
			return nil, err
		}
	}
	ctx, cancel := context.WithTimeout(ctx, followPatience)
	defer cancel()
	if list, err = s.client.Events(ctx, args); err != nil {
		s.close()
	}
	if status.CodeOf(err) == status.Unsupported {
		err = errors.New("the leading master is of a version that keeps no log of events; upgrade all masters")
	}
	return list, err
}

func (s *eventSource) close() {
	if s.client != nil {
		s.client.Close()
		s.client = nil
	}
}

// eventPrinter prints events to out, and what is to say about them to notes.
type eventPrinter struct {
	out, notes       io.Writer
	json             bool
	hostWidth, width int // of the columns of hosts and subjects; they only grow
}

// first prints the first answer.
func (p *eventPrinter) first(list *wire.EventList, more bool) error {
	if list.Earlier > 0 {
		fmt.Fprintf(p.notes, "earlier events: %d; --count 0 lists all\n", list.Earlier)
	}
	if list.Waiting > 0 {
		fmt.Fprintf(p.notes, "events that wait until all masters are of this version: %d\n", list.Waiting)
	}
	p.widen(list.Events)
	switch {
	case p.json:
	case len(list.Events) == 0 && !more:
		fmt.Fprintln(p.out, "no events")
	default:
		p.row("TIME", "EVENT", "HOST", "SUBJECT", "DETAILS")
	}
	return p.print(list.Events)
}

// follow prints the events that args selects as they come, until ctx ends.
func (p *eventPrinter) follow(ctx context.Context, source *eventSource, args wire.EventsArgs) error {
	for failing := false; ; {
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(followEvery):
		}
		list, err := source.ask(ctx, args)
		if err != nil && !failing && ctx.Err() == nil {
			fmt.Fprintf(p.notes, "%s; trying again\n", output.Message(err))
		}
		if failing = err != nil; failing {
			continue
		}
		args.After = max(args.After, list.Last) // a standby may lag
		p.widen(list.Events)
		if err := p.print(list.Events); err != nil {
			return err
		}
	}
}

func (p *eventPrinter) widen(list []wire.Event) {
	p.hostWidth, p.width = max(p.hostWidth, len("HOST")), max(p.width, len("SUBJECT"))
	for i := range list {
		p.hostWidth = max(p.hostWidth, len([]rune(output.Printable(list[i].Host))))
		p.width = max(p.width, len([]rune(output.Printable(list[i].Subject))))
	}
}

func (p *eventPrinter) print(list []wire.Event) error {
	for i := range list {
		e := &list[i]
		if !p.json {
			when := time.Unix(0, e.Time).Format(time.DateTime)
			host, subject := cmp.Or(output.Printable(e.Host), "-"), cmp.Or(output.Printable(e.Subject), "-")
			p.row(when, output.Escape(string(e.Kind)), host, subject, eventDetails(e))
		} else if err := json.NewEncoder(p.out).Encode(e); err != nil {
			return err
		}
	}
	return nil
}

func (p *eventPrinter) row(when, kind, host, subject, details string) {
	line := fmt.Sprintf("%-*s  %-*s  %-*s  %-*s  %s",
		len(time.DateTime), when, len(wire.EventMaintenanceBegun), kind, p.hostWidth, host, p.width, subject, details)
	fmt.Fprintln(p.out, strings.TrimRight(line, " "))
}

func eventDetails(e *wire.Event) string {
	var parts []string
	if e.Text != "" {
		parts = append(parts, e.Text)
	}
	if e.By != "" {
		parts = append(parts, "by "+e.By)
	}
	if e.Omitted > 0 {
		parts = append(parts, fmt.Sprintf("flapping, events left out: %d", e.Omitted))
	}
	return output.Escape(strings.Join(parts, "; "))
}
