package operator

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/varvefs/varve/admin"
	"github.com/varvefs/varve/cmd/varve/internal/output"
	"github.com/varvefs/varve/cmd/varve/internal/settings"
	"github.com/varvefs/varve/internal/json"
	"github.com/varvefs/varve/internal/units"
	"github.com/varvefs/varve/wire"
)

const (
	topEvery = 2 * time.Second
	// topPatience is how long the mounts may take to report users and files after the first query: they report every
	// few seconds, and one on which nothing happens says nothing.
	topPatience = 8 * time.Second
)

// topView is one list of 'varve top'.
type topView struct {
	name string // as after --by
	key  byte
	list func(*wire.Top) []wire.TopEntry
	told bool // by the mounts, when they are asked
}

var topViews = []topView{
	{"mount", 'm', func(t *wire.Top) []wire.TopEntry { return t.Mounts }, false},
	{"user", 'u', func(t *wire.Top) []wire.TopEntry { return t.Users }, true},
	{"server", 's', func(t *wire.Top) []wire.TopEntry { return t.Servers }, false},
	{"file", 'f', func(t *wire.Top) []wire.TopEntry { return t.Files }, true},
}

// topOrder is what a list can be sorted by.
type topOrder struct {
	name string
	key  byte
	of   func(*wire.TopEntry) uint64
}

var topOrders = []topOrder{
	{"busy", 'b', func(e *wire.TopEntry) uint64 {
		return (&wire.Usage{Ops: e.Ops, Read: e.Read, Written: e.Written}).Weight()
	}},
	{"ops", 'o', func(e *wire.TopEntry) uint64 { return e.Ops }},
	{"read", 'r', func(e *wire.TopEntry) uint64 { return e.Read }},
	{"write", 'w', func(e *wire.TopEntry) uint64 { return e.Written }},
}

// picture is what 'varve top' knows, or why it knows nothing new.
type picture struct {
	top    *wire.Top
	status *wire.Status
	err    error
}

// topScreen is what to show of it.
type topScreen struct {
	view  *topView
	order *topOrder
}

// press takes a key.
func (s *topScreen) press(key byte) {
	for i := range topViews {
		if topViews[i].key == key {
			s.view = &topViews[i]
		}
	}
	for i := range topOrders {
		if topOrders[i].key == key {
			s.order = &topOrders[i]
		}
	}
}

// TopCommand is 'varve top'.
func TopCommand() *cobra.Command {
	var asJSON, once bool
	var by, order string
	c := &cobra.Command{
		Use: "top", Short: "show who uses the cluster right now: mounts, users, chunkservers, files", Args: cobra.NoArgs,
		Long: "Show who uses the cluster right now. Keys: m, u, s and f show mounts, users, chunkservers and files; b, o, r and w sort them by how busy they\n" +
			"are, by operations, and by bytes read and written; q ends it. Where there is no terminal it prints one table.",
	}
	names := func(n int, name func(int) string) string {
		var all []string
		for i := range n {
			all = append(all, name(i))
		}
		return strings.Join(all, ", ")
	}
	views := names(len(topViews), func(i int) string { return topViews[i].name })
	orders := names(len(topOrders), func(i int) string { return topOrders[i].name })
	c.Flags().StringVar(&by, "by", "mount", "what to show: "+views)
	c.Flags().StringVar(&order, "sort", "busy", "by what to sort: "+orders)
	c.Flags().BoolVar(&once, "once", false, "print one table")
	c.Flags().BoolVar(&asJSON, "json", false, "print all lists once, as JSON")
	s := settings.Add(c, "cluster")
	c.RunE = func(c *cobra.Command, _ []string) error {
		show := &topScreen{}
		if i := slices.IndexFunc(topViews, func(v topView) bool { return v.name == by }); i >= 0 {
			show.view = &topViews[i]
		}
		if i := slices.IndexFunc(topOrders, func(o topOrder) bool { return o.name == order }); i >= 0 {
			show.order = &topOrders[i]
		}
		switch {
		case show.view == nil:
			return fmt.Errorf("--by is %q, not one of %s", by, views)
		case show.order == nil:
			return fmt.Errorf("--sort is %q, not one of %s", order, orders)
		}
		a := &asker{c: c, s: s} // its connection ends with the process
		if asJSON || once || !output.IsTerminal(os.Stdin) || !output.IsTerminal(os.Stdout) {
			return topOnce(c, a, show, asJSON)
		}
		return output.Live(c.Context(), os.Stdin, os.Stdout, topEvery, a.picture, show.draw, show.press)
	}
	return c
}

// asker keeps a connection to the masters, and makes another one when it is lost.
type asker struct {
	c  *cobra.Command
	s  *settings.Flags
	cl *admin.Client
}

func (a *asker) close() {
	if a.cl != nil {
		a.cl.Close()
		a.cl = nil
	}
}

func (a *asker) dial() error {
	if a.cl != nil {
		return nil
	}
	cl, err := settings.Dial(a.c, a.s)
	if err == nil {
		cl.Waiting = nil // what it shows would be in the picture
		a.cl = cl
	}
	return err
}

// picture asks for all that there is to show.
func (a *asker) picture(ctx context.Context) (p picture) {
	if p.err = a.dial(); p.err != nil {
		return p
	}
	if p.top, p.err = a.cl.Top(ctx); p.err == nil {
		p.status, p.err = a.cl.Status(ctx)
	}
	if p.err != nil {
		a.close()
	}
	return p
}

// topOnce prints one table, or everything.
func topOnce(c *cobra.Command, a *asker, show *topScreen, asJSON bool) error {
	if err := a.dial(); err != nil {
		return err
	}
	top, err := a.cl.Top(c.Context())
	for end := time.Now().Add(topPatience); err == nil && top.Seconds == 0 && (show.view.told || asJSON) && time.Now().Before(end); {
		select {
		case <-time.After(topEvery / 4):
			top, err = a.cl.Top(c.Context())
		case <-c.Context().Done():
			err = c.Context().Err()
		}
	}
	if err != nil {
		return err
	}
	if asJSON {
		enc := json.NewEncoder(c.OutOrStdout())
		enc.SetIndent("", "  ")
		return enc.Encode(top)
	}
	_, err = fmt.Fprint(c.OutOrStdout(), show.table(top))
	return err
}

// table shows the list that was chosen.
func (s *topScreen) table(top *wire.Top) string {
	list := slices.Clone(s.view.list(top))
	slices.SortStableFunc(list, func(a, b wire.TopEntry) int { return cmp.Compare(s.order.of(&b), s.order.of(&a)) })
	mounts := map[string]string{}
	for _, m := range top.Mounts {
		mounts[m.Session] = m.Name
	}
	var b strings.Builder
	w := output.Table(&b)
	last := strings.ToUpper(s.view.name)
	if s.view.name == "file" {
		last = "MOUNT\t" + last
	}
	fmt.Fprintf(w, "OPS/s\tREAD/s\tWRITE/s\t%s\n", last)
	for _, e := range list {
		name := output.Printable(cmp.Or(e.User, e.Name))
		if s.view.name == "file" {
			name = output.Printable(cmp.Or(mounts[e.Session], "session "+e.Session)) + "\t" + name
		}
		fmt.Fprintf(w, "%d\t%s\t%s\t%s\n", e.Ops, units.Bytes(e.Read), units.Bytes(e.Written), name)
	}
	_ = w.Flush() // to memory
	return limitTable(top.Limited) + b.String()
}

// limitTable shows the limits that are in use, if there are any.
func limitTable(list []wire.Limited) string {
	var b strings.Builder
	w, head := output.Table(&b), "LIMIT\tUSED/s\tSTATE\tCREDENTIAL\n"
	for _, k := range list {
		for name, l := range k.All() {
			used, state := units.Bytes(l.Rate), "below"
			if name == "ops" {
				used = fmt.Sprint(l.Rate)
			}
			if l.Throttled {
				state = "THROTTLED"
			} else if l.Rate == 0 {
				continue
			}
			fmt.Fprintf(w, "%s%s %s\t%s\t%s\t%s\n", head, name, wire.LimitText(name, l.Limit), used, state,
				output.Printable(k.Credential))
			head = ""
		}
	}
	if _ = w.Flush(); head == "" { // to memory
		b.WriteString("\n")
	}
	return b.String()
}

// draw makes a whole page.
func (s *topScreen) draw(p picture) string {
	var b strings.Builder
	if p.err != nil {
		fmt.Fprintf(&b, "%s  no answer: %s\n", time.Now().Format(time.TimeOnly), output.Escape(p.err.Error()))
		return b.String() + "\nIt goes on when a master leads. q ends it.\n"
	}
	st := p.status
	fmt.Fprintf(&b, "%s  data: %s  %s of %s  %d mounts  %d servers  %d problems\n", time.Unix(0, st.Time).Format(time.TimeOnly), safeText(st.Safe),
		units.Bytes(st.Space.Used), units.Bytes(st.Space.Total), len(st.Mounts), len(st.Servers), len(st.Problems))
	if len(st.Advice) > 0 {
		fmt.Fprintln(&b, output.Escape(st.Advice[0].Text))
	}
	fmt.Fprintln(&b, s.menu()+"\n")
	if s.view.told && p.top.Seconds == 0 {
		return b.String() + "The mounts are asked; those that are used answer within seconds.\n"
	}
	return b.String() + s.table(byHostName(*p.top, st))
}

// byHostName calls the chunkservers of a ranking by the names of their hosts.
func byHostName(top wire.Top, st *wire.Status) *wire.Top {
	names := map[string]string{}
	for i := range st.Servers {
		if s := &st.Servers[i]; s.State == "up" {
			names[s.Addr] = s.Where()
		}
	}
	top.Servers = slices.Clone(top.Servers)
	for i := range top.Servers {
		e := &top.Servers[i]
		e.Name = cmp.Or(names[e.Name], e.Name)
	}
	return &top
}

// menu names the keys; what was chosen is in capitals.
func (s *topScreen) menu() string {
	word := func(name string, chosen bool) string {
		if chosen {
			name = strings.ToUpper(name)
		}
		return "[" + name[:1] + "]" + name[1:] + " "
	}
	var b strings.Builder
	for i := range topViews {
		b.WriteString(word(topViews[i].name+"s", s.view == &topViews[i]))
	}
	b.WriteString(" sort: ")
	for i := range topOrders {
		b.WriteString(word(topOrders[i].name, s.order == &topOrders[i]))
	}
	return b.String() + " [q]uit"
}

// safeText says in words how data is.
func safeText(level string) string {
	if text := map[string]string{
		wire.LevelLost: "SOME CANNOT BE READ", wire.LevelRisk: "AT RISK", wire.LevelWarning: "safe, copies are missing", wire.LevelGood: "safe", wire.LevelUnknown: "not known yet",
	}[level]; text != "" {
		return text
	}
	return cmp.Or(output.Printable(level), "unknown")
}
