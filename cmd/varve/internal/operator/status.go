// Package operator implements the commands with which an operator watches and steers a running cluster: 'varve status',
// 'top', 'missing', 'server', 'disk', 'topology', 'endsession', and the changes of leader and voters below
// 'varve master'.
package operator

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/varvefs/varve/cmd/varve/internal/clusterkey"
	"github.com/varvefs/varve/cmd/varve/internal/output"
	"github.com/varvefs/varve/cmd/varve/internal/quota"
	"github.com/varvefs/varve/cmd/varve/internal/settings"
	"github.com/varvefs/varve/internal/json"
	"github.com/varvefs/varve/internal/units"
	"github.com/varvefs/varve/wire"
)

// StatusCommand is 'varve status'.
func StatusCommand() *cobra.Command {
	var asJSON, leader, watch, wait bool
	var timeout time.Duration
	c := &cobra.Command{Use: "status", Short: "show the cluster: masters, servers, disks, chunks, mounts", Args: cobra.NoArgs}
	c.Long = "Show the cluster: first its problems, each with its remedy, then masters, chunkservers, disks, mounts and chunks.\n" +
		"The exit code is 1 when no master answers or none leads, and 0 otherwise, also with problems.\n\n" +
		"With --wait, wait until any one machine may go down without loss of service or data, and exit with 0. The exit\n" +
		"code is 1 when the time is over, and at once where waiting cannot help, as with a single master. Files with the\n" +
		"goal 1 do not hold it up."
	c.Flags().BoolVar(&asJSON, "json", false, "print JSON")
	c.Flags().BoolVar(&leader, "leader", false, "print only the process number of the master that leads")
	c.Flags().BoolVar(&watch, "watch", false, "show it anew every two seconds, until q is pressed")
	c.Flags().BoolVar(&wait, "wait", false, "wait until any one machine may go down, and print what that waits for")
	c.Flags().DurationVar(&timeout, "timeout", 10*time.Minute, "with --wait: give up after this time; 0: never")
	s := settings.Add(c, "cluster")
	c.RunE = func(c *cobra.Command, _ []string) error {
		switch {
		case wait && (asJSON || leader || watch):
			return errors.New("--wait goes with none of --json, --leader and --watch")
		case wait && timeout != 0 && timeout <= settleTime+time.Second:
			return fmt.Errorf("--timeout must be 0 or more than %v, which the check takes", settleTime+time.Second)
		case wait:
			return waitStatus(c, s, timeout)
		case c.Flags().Changed("timeout"):
			return errors.New("--timeout needs --wait")
		}
		if watch {
			if asJSON || leader {
				return errors.New("--watch goes with neither --json nor --leader")
			}
			return watchStatus(c, s)
		}
		cl, err := settings.Dial(c, s)
		if err != nil {
			return err
		}
		defer cl.Close()
		st, err := cl.Status(c.Context())
		if err != nil {
			return err
		}
		leading := slices.IndexFunc(st.Masters, func(m wire.MasterStatus) bool { return m.Role == "leader" && !m.Down })
		switch {
		case leader && leading >= 0:
			fmt.Fprintln(c.OutOrStdout(), st.Masters[leading].Pid)
		case leader:
		case asJSON:
			enc := json.NewEncoder(c.OutOrStdout())
			enc.SetIndent("", "  ")
			err = enc.Encode(st)
		default:
			printStatus(c.OutOrStdout(), st)
		}
		if err == nil && leading < 0 {
			err = errors.New("no master leads")
		}
		return err
	}
	return c
}

// watchStatus shows the status until the user ends it.
func watchStatus(c *cobra.Command, s *settings.Flags) error {
	a := &asker{c: c, s: s} // its connection ends with the process
	fetch := func(ctx context.Context) string {
		err := a.dial()
		var st *wire.Status
		if err == nil {
			st, err = a.cl.Status(ctx)
		}
		if err != nil {
			a.close()
			return fmt.Sprintf("%s  no answer: %s\n", time.Now().Format(time.TimeOnly), output.Escape(err.Error()))
		}
		var b strings.Builder
		printStatus(&b, st)
		return b.String()
	}
	return output.Live(c.Context(), os.Stdin, os.Stdout, topEvery, fetch, func(text string) string { return text }, nil)
}

func printStatus(out io.Writer, st *wire.Status) {
	fmt.Fprintf(out, "cluster %s, %s\n", cmp.Or(st.Cluster, "not begun yet"), time.Unix(0, st.Time).Format(time.DateTime))
	known := true // what only a leader knows
	if s := st.Source; s != nil {
		if known = s.Time != 0; known {
			fmt.Fprintf(out, "chunkservers, chunks and mounts as master %s told %.0f s ago\n", s.Master, s.Age)
		}
	}
	printAdvice(out, st)
	printMasters(out, st)
	printServers(out, st)
	printMounts(out, st)
	printClasses(out, st.Classes)
	if q := st.Quotas; q != nil {
		fmt.Fprintln(out)
		quota.Print(out, q.Worst, false)
		if more := q.Total - len(q.Worst); more > 0 {
			fmt.Fprintf(out, "and %d others, less full: see 'varve quota list'\n", more)
		}
	}
	k := st.Chunks
	fmt.Fprintln(out)
	if st.TLS != nil {
		fmt.Fprintf(out, "tls     %s\n", tlsText(st.TLS))
	}
	if st.Key != nil {
		fmt.Fprintf(out, "key     %s; see 'varve key'\n", clusterkey.Summary(st.Key))
	}
	if known {
		fmt.Fprintf(out, "space   %s of %s used, %s free\n", units.Bytes(st.Space.Used), units.Bytes(st.Space.Total), units.Bytes(st.Space.Free))
	}
	fmt.Fprintf(out, "inodes  %d: %d files, %d directories, %d open but removed\n", st.Inodes.Total, st.Inodes.Files, st.Inodes.Dirs, st.Inodes.Orphans)
	if t := st.Trash; t != nil {
		fmt.Fprintf(out, "trash   %d of the inodes, with %s in all copies\n", t.Inodes, units.Bytes(t.Real))
	}
	fmt.Fprint(out, snapsText(st.Snaps))
	printMirrors(out, st)
	printFeeds(out, st.Feeds)
	if known {
		copies := "copies"
		if k.Stripes != nil {
			copies += " and parts"
		}
		fmt.Fprintf(out, "chunks  %d in %d %s: %d under goal, %d over goal, %d missing, %d open for writing, "+
			"%d being copied%s\n", k.Total, k.Copies, copies, k.UnderGoal, k.OverGoal, k.Missing, k.Leased, k.Replicating,
			savedText(k.Saved))
		fmt.Fprint(out, matrixText(k.Matrix), stripesText(k.Stripes))
	}
}

func snapsText(s *wire.SnapStatus) string {
	if s == nil {
		return ""
	}
	text := fmt.Sprintf("snaps   %d, which hold up to %s in all copies\n", s.Count, units.Bytes(s.Frees.Real))
	for _, r := range s.Notable {
		if r.Frees != nil && r.Frees.Real > 0 {
			text += fmt.Sprintf("        %s in those of %s\n", units.Bytes(r.Frees.Real), output.Printable(r.Path))
		}
	}
	return text
}

// adviceText is a problem with its remedy, on one line: alarms are made with grep.
func adviceText(p *wire.Problem) string {
	text := p.Text
	if p.Remedy != "" {
		text += " " + p.Remedy
	}
	if p.Command != "" {
		text += " Command: " + p.Command
	}
	return output.Escape(text)
}

// causesFirst puts what is down before the risks that follow from it, but after a loss. The page does the same.
func causesFirst(advice []wire.Problem) []wire.Problem {
	rank := func(p wire.Problem) int {
		switch {
		case p.Level == wire.LevelLost || p.Kind == "no-leader":
			return 0
		case slices.Contains([]string{"voter-down", "server-down", "disk-failed", "disk-missing"}, p.Kind):
			return 1
		}
		return 2
	}
	return slices.SortedStableFunc(slices.Values(advice), func(a, b wire.Problem) int { return rank(a) - rank(b) })
}

// printAdvice shows the problems, what is as an operator has ordered it, and what is being copied.
func printAdvice(out io.Writer, st *wire.Status) {
	open := map[string]bool{}
	for _, text := range st.Problems {
		open[text] = true
	}
	var notes []string
	for _, p := range causesFirst(st.Advice) {
		if open[p.Text] {
			fmt.Fprintf(out, "PROBLEM: %s\n", adviceText(&p))
		} else {
			notes = append(notes, adviceText(&p))
		}
	}
	if len(st.Advice) == 0 { // a master of an earlier version gives none
		for _, text := range st.Problems {
			fmt.Fprintf(out, "PROBLEM: %s\n", output.Escape(text))
		}
	}
	for _, text := range notes {
		fmt.Fprintf(out, "note: %s\n", text)
	}
	printMoves(out, st)
}

// printMasters shows the voters, and how the leader came to lead.
func printMasters(out io.Writer, st *wire.Status) {
	w := output.Table(out)
	fmt.Fprintln(w, "\nMASTER\tROLE\tADDRESS\tNUMBER\tPID\tEPOCH\tAPPLIED\tCOMMITTED\tLAG\tLEASE\tVIP\tMEMORY\tBUSY\tVERSION")
	for _, m := range st.Masters {
		role, addr, lease, vip, lag := m.Role, m.Addr, m.Lease, "-", "-"
		if m.Down {
			role += " (down)"
		}
		if addr == "" {
			addr = m.Raft
		}
		switch m.Lease {
		case "held":
			lease = fmt.Sprintf("%.0f ms", 1000*m.LeaseLeft)
		case "":
			lease = "-"
		}
		if m.HoldsVIP {
			vip = "here"
		}
		if m.Lag != nil {
			lag = strconv.FormatUint(*m.Lag, 10)
		}
		fmt.Fprintf(w, "%s\t%s\t%s\t%d\t%d\t%d\t%d\t%d\t%s\t%s\t%s\t%s\t%.0f %%\t%s\n",
			output.Printable(cmp.Or(m.Name, "-")), role, addr, m.ID, m.Pid, m.Epoch, m.Applied, m.Commit, lag, lease, vip, units.Bytes(m.MemBytes), 100*m.LoopBusy, output.Printable(cmp.Or(m.Version, "-")))
	}
	_ = w.Flush()
	if f := st.Failover; f != nil {
		fmt.Fprintf(out, "last failover  %s, to %s in epoch %d: %s; votes took %.0f ms, then %.0f ms to serve\n",
			time.Unix(0, f.Time).Format(time.DateTime), output.Printable(f.ToName), f.Epoch, output.Escape(f.Cause), 1000*f.Votes, 1000*f.Ready)
	}
}

// printServers shows the chunkservers, and then all disks.
func printServers(out io.Writer, st *wire.Status) {
	w := output.Table(out)
	head := "\nSERVER\tADDRESS\tSTATE\tPID\tCHUNKS\tUSED\tFREE\tREAD/s\tWRITE/s\tERRORS\tVERSION\tHOST"
	placed := slices.ContainsFunc(st.Servers, func(s wire.ServerStatus) bool { return s.Rack+s.Labels != "" })
	if placed {
		head += "\tRACK\tLABELS"
	}
	caches := slices.ContainsFunc(st.Servers, func(s wire.ServerStatus) bool { return s.Cache.Bytes > 0 })
	if caches {
		head += "\tCACHE\tHITS"
	}
	fmt.Fprintln(w, head)
	for i := range st.Servers {
		s := &st.Servers[i]
		fmt.Fprintf(w, "%s\t%s\t%s\t%d\t%d\t%s\t%s\t%s\t%s\t%d\t%s\t%s", s.ID, s.Addr, serverState(s), s.Pid, s.Chunks,
			units.Bytes(s.Used), units.Bytes(s.Free), units.Bytes(s.Read), units.Bytes(s.Written), s.Errors,
			orNone(s.Version), orNone(hostOf(s)))
		if placed {
			fmt.Fprintf(w, "\t%s\t%s", orNone(s.Rack), orNone(s.Labels))
		}
		if caches {
			fmt.Fprintf(w, "\t%s\t%s", units.Bytes(s.Cache.Bytes), hitRate(s.Cache))
		}
		fmt.Fprintln(w)
	}
	_ = w.Flush()
	fmt.Fprintln(out)
	_ = printDisks(out, st) // as for the other tables: a reader that has gone needs no word
	printSSDs(out, st.Servers)
}

// printSSDs shows the SSDs that serve hard disks, if there are any.
func printSSDs(out io.Writer, servers []wire.ServerStatus) {
	w := output.Table(out)
	head := "\nSSD\tOF\tSTATE\tCACHED\tCACHE SIZE\tHITS\tLOG BACKLOG\tLOG SIZE\tWRITTEN\n"
	for i := range servers {
		s, d := &servers[i], &servers[i].SSD
		if d.Path == "" || s.State != "up" {
			continue
		}
		fmt.Fprintf(w, "%s%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\n", head,
			output.Printable(d.Path), output.Printable(s.Where()), output.Printable(string(d.Condition())),
			units.Bytes(d.Cache.Bytes), units.Bytes(d.Cache.Limit), hitRate(d.Cache),
			units.Bytes(d.Backlog), units.Bytes(d.LogSize), units.Bytes(d.Written))
		head = ""
	}
	_ = w.Flush()
}

func hitRate(c wire.CacheUse) string {
	if c.Hits+c.Misses == 0 {
		return "-"
	}
	return fmt.Sprintf("%.0f %%", 100*float64(c.Hits)/float64(c.Hits+c.Misses))
}

// serverState is the state of a chunkserver, with what an operator has ordered.
func serverState(s *wire.ServerStatus) string {
	state := s.State
	if s.Maintenance {
		state += " (maintenance)"
	}
	if s.Drain != "" {
		state += " (" + s.Drain + ")"
	}
	return state
}

// scrubText says how far a disk has been checked.
func scrubText(d *wire.DiskStatus) string {
	last := "never finished"
	if d.ScrubFinished > 0 {
		last = "last finished " + time.Unix(0, d.ScrubFinished).Format(time.DateTime)
	}
	return fmt.Sprintf("%.0f %% of pass %d, %s, %d damages found", 100*d.ScrubProgress, d.ScrubPasses+1, last, d.ScrubFound)
}

// matrixText shows the chunks by goal and copies, without the empty rows.
func matrixText(matrix [][]uint64) string {
	var b strings.Builder
	for goal, row := range matrix {
		var cells []string
		for copies, n := range row {
			if n > 0 {
				cells = append(cells, fmt.Sprintf("%d with %d copies", n, copies))
			}
		}
		if len(cells) > 0 {
			fmt.Fprintf(&b, "  goal %d: %s\n", goal, strings.Join(cells, ", "))
		}
	}
	return b.String()
}

// stripesText is the lines about what is erasure-coded, or waits to be; "": nothing.
func stripesText(t *wire.StripeStatus) string {
	if t == nil {
		return ""
	}
	text := fmt.Sprintf("coded   %d of the chunks, in %d parts: %d stripes degraded, %d of them endangered, %d lost, "+
		"%d being rebuilt\n", t.Chunks, t.Parts, t.Degraded, t.Endangered, t.Lost, t.Rebuilding)
	if t.Waiting+t.Converting > 0 {
		text += fmt.Sprintf("  to be coded, folded or decoded: %d chunks wait, %d are under way\n", t.Waiting, t.Converting)
	}
	return text
}

// savedText describes the chunks that files share; "": there are none.
func savedText(n uint64) string {
	if n == 0 {
		return ""
	}
	return fmt.Sprintf("; %d more are shared", n)
}
