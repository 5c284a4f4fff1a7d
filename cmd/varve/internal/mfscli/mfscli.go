// Package mfscli implements mfscli(1) of MooseFS. Scripts cut its output by position or read its JSON, so the fields
// and their order are those of the original.
package mfscli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/varvefs/varve/admin"
	"github.com/varvefs/varve/cmd/varve/internal/classes"
	"github.com/varvefs/varve/cmd/varve/internal/output"
	"github.com/varvefs/varve/cmd/varve/internal/settings"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/wire"
)

// options are those of one -S: -o -r -m -i belong to the -S before them, or else to the next one.
type options struct {
	sections string // as given: -SCS, and also -SCSHD for two of them
	order    int    // number of a column, as in MooseFS; 0: as usual
	reverse  bool
	mode     int
	id       uint64 // session of -SOF, inode of -SAL
}

// invocation is one call of mfscli.
type invocation struct {
	host, port string
	asked      []*options
	next       options  // for the first -S
	orders     []string // of -C
	plain      bool
	json       bool
	numeric    bool
	separator  string
	frame      int
	charts     chartOptions
}

// option is an option that is worked on in the order of the command line.
type option struct {
	kind string // of value, for the help
	set  func(string) error
}

func (o option) Set(s string) error { return o.set(s) }

func (option) String() string { return "" }

func (o option) Type() string { return o.kind }

// of gives the options that -o -r -m -i are about.
func (c *invocation) of() *options {
	if n := len(c.asked); n > 0 {
		return c.asked[n-1]
	}
	return &c.next
}

const help = `The options and the output are those of MooseFS 3.0.117, and with -j those of MooseFS 4. What Varve does not have is "-" or 0 in its place.
The exit status is 0 only if all has worked.

  -SIN     all of: -SIM masters, -SIG the cluster, -SMU memory, -SIC chunks by copies, -SIL loops, -SMF missing files
  -SCS     chunkservers; -SMB metaloggers; -SHD disks (-m 0..5: last minute, hour, day, each with the longest or the mean time)
  -SMS     mounts; -SMO their operations (-m 0, 1: last hour, this hour); -SEX exports; -SQU quotas
  -SRS     all of: -SSC storage classes, -SOF open files (-i SESSION), -SAL locks (-i INODE)
  -SMC     charts of the master (-a COUNT -b COLUMNS); -SCC of a chunkserver (-c COUNT -d IP:PORT:COLUMNS)
  -SMV     what is being copied and why; -SRK hosts and racks of chunkservers (MooseFS has neither)
  -CRC/IP/PORT forget a chunkserver; -CM1/IP/PORT and -CM0/IP/PORT maintenance on and off; -CRS/SESSION end a session`

// Command is mfscli, called by the given name.
func Command(name string) *cobra.Command {
	call := &invocation{separator: "\t"}
	c := &cobra.Command{
		Use: name + " -SXX... | -CXX/...", Short: "show the cluster, for scripts", Args: cobra.NoArgs,
		Long:    output.Sentence("show the cluster, for scripts") + help,
		Example: "  mfscli -SCS -SHD\n  mfscli -j -SIN",
	}
	s := settings.Add(c, "cluster")
	call.flags(c)
	c.RunE = func(c *cobra.Command, _ []string) error {
		if len(call.asked) == 0 && len(call.orders) == 0 {
			return fmt.Errorf("say what to show (-S) or to do (-C); see '%s -h'", name)
		}
		f, err := s.LoadTool(c, "")
		if err != nil {
			return err
		}
		masters := f.Cluster.Masters
		if call.host != "" || call.port != "" {
			masters = []string{net.JoinHostPort(cmp.Or(call.host, "mfsmaster"), cmp.Or(call.port, "9421"))}
		}
		cl, err := settings.DialMasters(c, f, masters)
		if err != nil {
			return err
		}
		defer cl.Close()
		return call.run(c.Context(), c.OutOrStdout(), &cluster{Client: cl})
	}
	return c
}

// flags gives the command its options.
func (c *invocation) flags(cmd *cobra.Command) {
	f := cmd.Flags()
	value := func(long, letter, help string, set func(string) error) {
		f.VarP(option{"string", set}, long, letter, help)
	}
	number := func(long, letter, help string, set func(uint64)) {
		f.VarP(option{"number", func(s string) error {
			n, err := strconv.ParseUint(s, 10, 64)
			if err == nil {
				set(n)
			}
			return err
		}}, long, letter, help)
	}
	f.StringVarP(&c.host, "master-host", "H", "", "ask this master instead of those of the settings")
	f.StringVarP(&c.port, "master-port", "P", "", "its port for clients (default 9421)")
	value("show", "S", "what to show; can be given several times", c.ask)
	value("command", "C", "what to do; can be given several times", func(s string) error {
		c.orders = append(c.orders, s)
		return nil
	})
	number("order", "o", "sort by the column with this number", func(n uint64) { c.of().order = int(min(n, 1000)) })
	f.VarPF(option{"bool", func(string) error { c.of().reverse = true; return nil }}, "reverse", "r", "sort in reverse").NoOptDefVal = "true"
	number("mode", "m", "which of several kinds of figures", func(n uint64) { c.of().mode = int(min(n, 1000)) })
	number("id", "i", "only of this session or inode", func(n uint64) { c.of().id = n })
	f.BoolVarP(&c.plain, "plain", "p", false, "plain text on a terminal, too")
	value("separator", "s", "between fields of plain text", func(s string) error { c.plain, c.separator = true, s; return nil })
	f.BoolVarP(&c.json, "json", "j", false, "print JSON, with the keys of MooseFS 4")
	f.BoolVarP(&c.numeric, "numeric", "n", false, "chunkservers by address on a terminal, too")
	f.IntVarP(&c.frame, "frame", "f", 0, "frames on a terminal: 0 plain, 1 thick, 2 thin, 3 double")
	f.BoolP("colors-256", "2", false, "without effect")
	f.BoolP("colors-8", "8", false, "without effect")
	f.IntVarP(&c.charts.master, "master-count", "a", 0, "how many lines of -SMC to show")
	f.StringVarP(&c.charts.masterColumns, "master-columns", "b", "", "what -SMC shows, separated by commas")
	f.IntVarP(&c.charts.server, "server-count", "c", 0, "how many lines of -SCC to show")
	f.StringVarP(&c.charts.serverColumns, "server-columns", "d", "", "what -SCC shows: IP:PORT:COLUMN, separated by commas")
}

// ask takes one -S.
func (c *invocation) ask(what string) error {
	if !slices.ContainsFunc(sections, func(s section) bool { return s.in(what) }) {
		return fmt.Errorf("there is nothing called %q", what)
	}
	o := c.next
	o.sections = what
	c.next = options{}
	c.asked = append(c.asked, &o)
	return nil
}

// section is something that -S shows.
type section struct {
	name   string
	within string                                     // a section that has this one in it
	tables func(v *view, o *options) ([]table, error) // as text
	json   func(v *view, o *options, out jsonObject) error
}

func (s *section) in(what string) bool {
	return strings.Contains(what, s.name) || s.within != "" && strings.Contains(what, s.within)
}

// sections are all of them, in the order in which they are shown.
var sections = []section{
	{"IM", "IN", (*view).masters, (*view).mastersJSON},
	{"LI", "IN", nothingText, nothingJSON}, // there is no licence
	{"IG", "IN", (*view).general, (*view).generalJSON},
	{"MU", "IN", (*view).memory, (*view).memoryJSON},
	{"IC", "IN", (*view).matrix, (*view).matrixJSON},
	{"IL", "IN", (*view).loops, nothingJSON},
	{"MF", "IN", (*view).missing, (*view).missingJSON},
	{"CS", "", (*view).servers, (*view).serversJSON},
	{"MB", "", (*view).metaloggers, (*view).metaloggersJSON},
	{"HD", "", (*view).disks, (*view).disksJSON},
	{"EX", "", (*view).exports, (*view).exportsJSON},
	{"MS", "", (*view).mounts, (*view).mountsJSON},
	{"MO", "", (*view).operations, (*view).operationsJSON},
	{"SC", "RS", (*view).classes, (*view).classesJSON},
	{"OF", "RS", (*view).openFiles, (*view).openFilesJSON},
	{"AL", "RS", (*view).locks, (*view).locksJSON},
	{"QU", "", (*view).quotas, (*view).quotasJSON},
	{"MC", "", (*view).masterCharts, (*view).masterChartsJSON},
	{"CC", "", (*view).serverCharts, (*view).serverChartsJSON},
	{"MV", "", (*view).moves, (*view).movesJSON},
	{"RK", "", (*view).racks, (*view).racksJSON},
}

func nothingText(*view, *options) ([]table, error) { return nil, nil }

func nothingJSON(*view, *options, jsonObject) error { return nil }

// source is whom mfscli asks.
type source interface {
	Status(ctx context.Context) (*wire.Status, error)
	Missing(ctx context.Context) ([]wire.MissingChunk, error)
	OpenFiles(ctx context.Context, session string) ([]wire.OpenFile, error)
	Locks(ctx context.Context) ([]wire.LockInfo, error)
	Operations(ctx context.Context) (*wire.OperationList, error)
	Quotas(ctx context.Context) ([]wire.QuotaInfo, error)
	Classes(ctx context.Context) ([]wire.ClassInfo, error)
	Exports(ctx context.Context) (*wire.ExportList, error)
	History(ctx context.Context, of, span string) (*wire.History, error)
	ForgetServer(ctx context.Context, server string, force bool) (*wire.ForgetReply, error)
	MaintainServer(ctx context.Context, server string, on bool, after time.Duration) (*wire.ForgetReply, error)
	EndSession(ctx context.Context, session string) error
}

// cluster is a cluster as a source.
type cluster struct{ *admin.Client }

// Quotas lists all quotas.
func (c *cluster) Quotas(ctx context.Context) ([]wire.QuotaInfo, error) {
	return c.Target(inode.Root).Quotas(ctx)
}

// Classes lists the storage classes.
func (c *cluster) Classes(ctx context.Context) ([]wire.ClassInfo, error) {
	return classes.List(ctx, c.Target(inode.Root))
}

// view is what is shown of a cluster.
type view struct {
	ctx    context.Context
	from   source
	st     *wire.Status
	charts *chartOptions

	numeric bool // no names of hosts
}

// run carries out orders and prints what was asked for.
func (c *invocation) run(ctx context.Context, out io.Writer, from source) error {
	var errs []error
	for _, order := range c.orders {
		if err := runOrder(ctx, out, from, order); err != nil {
			errs = append(errs, err)
		}
	}
	if len(c.asked) == 0 {
		return errors.Join(errs...)
	}
	st, err := from.Status(ctx)
	if err != nil {
		return errors.Join(append(errs, err)...)
	}
	if !slices.ContainsFunc(st.Masters, func(m wire.MasterStatus) bool { return m.Role == "leader" && !m.Down }) {
		errs = append(errs, errors.New("no master leads; what is shown may be old"))
	}
	v := &view{ctx: ctx, from: from, st: st, charts: &c.charts, numeric: c.numeric}
	if c.json {
		errs = append(errs, c.printJSON(out, v))
		return errors.Join(errs...)
	}
	file, _ := out.(*os.File)
	terminal := !c.plain && file != nil && output.IsTerminal(file)
	shown := 0
	for i := range sections {
		s := &sections[i]
		k := slices.IndexFunc(c.asked, func(o *options) bool { return s.in(o.sections) })
		if k < 0 {
			continue
		}
		tables, err := s.tables(v, c.asked[k])
		if err != nil {
			errs = append(errs, err)
			continue
		}
		for i := range tables {
			if shown++; shown > 1 {
				fmt.Fprintln(out)
			}
			tables[i].sort(c.asked[k])
			if terminal {
				tables[i].draw(out, c.frame)
			} else {
				tables[i].print(out, c.separator)
			}
		}
	}
	return errors.Join(errs...)
}
