// Torment looks for wrong bytes: it does to files whatever programs do to them, in a random order, and compares all
// that it reads with a model. On a cluster of its own it also kills chunkservers and the processes of mounts, and
// mounts anew. Its calls are rows of test/stress/calls. Some files get one call at a time, on any mount; others get
// calls on all mounts at once (package shared), and so do names (package names). Its own mounts run in the settings of
// test/rig/testbed.
//
//	go run ./test/stress/torment [-for 2h] [-varve bin/varve]    # on a cluster of its own with four mounts
//	go run ./test/stress/torment [-for 2h] DIR...                # in a directory, or several mounts of one file system
//	go run ./test/stress/torment -class 'ec(4,2)'                # on seven chunkservers that code and fold at once
//	go run ./test/stress/torment -site -for 2h                   # as one of the jobs of a site with eight mounts; see site.go
//	go run ./test/stress/torment -files 0 -rows '^append/aio'    # only shared files, and only some calls
//	go run ./test/stress/torment -full 85                        # on disks that are 85 % full, and are lost one at a time
//	go run ./test/stress/torment -ssd                            # on hard disks with SSDs, which fail, hang, and are lost in crashes
//	go run ./test/stress/torment -faults power [-devices]        # of that, only the power cuts of all servers; see power.go
//
// A failure names the seed of its file; -seed SEED -files 1 begins with the same steps again, as far
// as time and the kills do not matter. "make test" runs it briefly, "make torment" for hours.
package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/internal/sched/optim"
	"github.com/varvefs/varve/test/rig/testbed"
	"github.com/varvefs/varve/test/stress/calls"
	"github.com/varvefs/varve/test/stress/torment/model"
)

// options are the flags.
type options struct {
	length  time.Duration
	seed    uint64
	files   int
	full    int
	only    string
	class   string
	faults  string
	program string
	state   string
	log     string
	dirs    []string // existing mounts to test, from the command line

	rows, skip, shared, mountOptions, disable, mishaps, settings string

	ssd, devices, site bool
	every, slowest     time.Duration
	packaging          string
}

func main() {
	var o options
	flag.DurationVar(&o.length, "for", time.Minute, "how long")
	flag.Uint64Var(&o.seed, "seed", 0, "of the first file, the next has the next number; 0: any")
	flag.IntVar(&o.files, "files", 4, "files at a time")
	flag.StringVar(&o.only, "only", "", "use only these steps and reads, such as write,truncate,fsync")
	flag.StringVar(&o.rows, "rows", "", "draw only the rows of test/stress/calls whose names match this regular expression")
	flag.StringVar(&o.skip, "skip", "", "and none that match this one")
	flag.StringVar(&o.shared, "shared", allWorkloads, "workloads of the files that all mounts use at once; empty: none")
	flag.StringVar(&o.settings, "settings", "", "how its own mounts run: some of root,read-only,own-pids,docker-caps,user; empty: all")
	flag.StringVar(&o.mountOptions, "o", "", "options of the mounts, such as direct_io")
	flag.StringVar(&o.faults, "faults", allFaults, "what is killed or done every few seconds; leader, in place of master, has several run")
	flag.StringVar(&o.disable, "disable", "", "optimisations that its own cluster runs without: none, all, or some of "+
		optim.All.String()+"; empty: each process draws them")
	flag.StringVar(&o.class, "class", "", "rule of a storage class for the files, such as ec(4,2); makes them longer")
	flag.IntVar(&o.full, "full", 0, "fill the disks to this percentage, and lose one every few minutes; needs 9 GB")
	flag.BoolVar(&o.ssd, "ssd", false, "add the faults ssd and power: the disks count as hard disks with SSDs, which are lost "+
		"with and without a crash; and all servers lose their power at once")
	flag.BoolVar(&o.devices, "devices", false, "the SSDs are whole devices, and not directories")
	flag.StringVar(&o.mishaps, "mishaps", allMishaps, "what all chunkservers meet after the fault power, in turn")
	flag.StringVar(&o.program, "varve", "bin/varve", "program that runs the cluster")
	flag.StringVar(&o.state, "state", "", "new directory for the cluster; empty: a temporary one")
	flag.StringVar(&o.log, "log", "", "append reports to this file, too")
	flag.BoolVar(&o.site, "site", false, "run a whole site on hosts of its own, as root, and watch the sizes of its processes")
	flag.DurationVar(&o.every, "every", 3*time.Minute, "with -site: between two faults; an eighth of a short run")
	flag.DurationVar(&o.slowest, "slowest", 15*time.Second, "with -site: how long a call may take")
	flag.StringVar(&o.packaging, "packaging", "packaging", "with -site: the directory with the files of the hosts")
	flag.Parse()
	o.dirs = flag.Args()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx, o, os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, "torment:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, o options, out io.Writer) (err error) {
	if o.seed == 0 {
		o.seed = uint64(rand.Uint32())
	}
	if o.ssd {
		o.faults = cmp.Or(o.faults, allFaults) + ssdFaults
	}
	if o.log != "" {
		f, err := os.OpenFile(o.log, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o644)
		if err != nil {
			return err
		}
		defer f.Close()
		out = io.MultiWriter(out, f)
	}
	a := &arena{log: out, files: map[*file]bool{}, long: o.class != "", devices: o.devices}
	a.mishaps = list(cmp.Or(o.mishaps, allMishaps))
	for _, name := range list(o.only) {
		a.only = append(a.only, model.Op(name))
	}
	if a.rows, err = o.selectRows(); err != nil {
		return err
	}
	if _, err := optim.Parse(o.disable); err != nil {
		return fmt.Errorf("-disable: %w", err)
	}
	a.disabler = disabler{o.seed, o.disable, out}
	if o.site {
		return a.runSite(ctx, o)
	}
	var c *testbed.Cluster
	if len(o.dirs) > 0 {
		for _, dir := range o.dirs {
			a.mounts = append(a.mounts, &mount{dir: dir})
		}
	} else {
		if o.state, err = makeDir(o.state); err != nil {
			return err
		}
		c = &testbed.Cluster{Program: o.program, Dir: filepath.Join(o.state, "state")}
		defer func() { err = a.takeDown(c, err) }()
		if err := a.ownCluster(c, o); err != nil {
			return err
		}
		if err := a.makeDirs(c); err != nil {
			return err
		}
	}
	fmt.Fprintf(out, "%s: the first seed is %d\n", time.Now().Format(time.DateTime), o.seed)
	ctx, cancel := context.WithTimeout(ctx, o.length)
	defer cancel()
	err = a.torment(ctx, c, o)
	if err == nil && a.ballast != nil {
		err = a.ballast.checkAll()
	}
	fmt.Fprintln(out, a.rows.Counts())
	fmt.Fprintln(out, a.paths.Counts())
	if a.settings != nil {
		fmt.Fprintln(out, a.settings.tally.String())
	}
	fmt.Fprintln(out, a.summary())
	if a.powerCuts > 0 {
		fmt.Fprintf(out, "%d mishaps have come between two power cuts; %d synced writes were checked\n", a.powerCuts, a.syncedWrites)
	}
	if c != nil {
		a.countShared(c)
		fmt.Fprintf(out, "mounts that shared a file have acquired %d chunks\n", a.sharedChunks.Load())
	}
	if a.differences() > 0 {
		err = errors.Join(err, errFound)
	}
	return err
}

// list splits the value of a flag at its commas.
func list(value string) []string {
	return strings.FieldsFunc(value, func(r rune) bool { return r == ',' })
}

// selectRows selects the rows that the flags ask for and the file system supports. A local file system needs O_DIRECT
// aligned, does not keep its cache coherent with it, and shows traces of writes from bad buffers.
func (o options) selectRows() (calls.Selection, error) {
	rows, err := calls.Select(o.rows, o.skip)
	if fs := new(unix.Statfs_t); len(o.dirs) > 0 && unix.Statfs(o.dirs[0], fs) == nil && fs.Type != unix.FUSE_SUPER_MAGIC {
		rows = rows.Without(calls.Direct | calls.BadBuffer)
	}
	if slices.Contains(list(o.mountOptions), "direct_io") {
		rows = rows.ForDirectIO()
	}
	// Power cuts exclude mappings: while the servers are down, munmap of a file can block with this process's memory
	// lock held, and this process has to restart the servers.
	if slices.Contains(list(o.faults), "power") {
		rows = rows.Where(func(r *calls.Row) bool { return r.Effect != calls.Load && r.Effect != calls.Store })
	}
	return rows, err
}

// torment tests files while the processes of the cluster, if there is one, are killed.
func (a *arena) torment(ctx context.Context, c *testbed.Cluster, o options) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go a.progress(ctx)
	var work []func() error
	if o.files > 0 {
		work = append(work, func() error { a.run(ctx, o.seed, o.files); return nil })
	}
	for _, workload := range list(o.shared) {
		work = append(work, func() error { a.share(ctx, workload, o.seed); return nil })
	}
	if c != nil {
		faults := strings.Split(cmp.Or(o.faults, allFaults), ",")
		work = append(work, func() error { return a.disturb(ctx, c, faults, rand.New(rand.NewPCG(o.seed, 0))) })
		if slices.Contains(faults, "host") {
			work = append(work, func() error { return a.loseHosts(ctx, c, rand.New(rand.NewPCG(o.seed, 2))) })
		}
	}
	if a.ballast != nil {
		work = append(work, func() error { return a.ballast.churn(ctx, rand.New(rand.NewPCG(o.seed, 1))) })
	}
	ends := make(chan error, len(work))
	for _, do := range work {
		go func() { ends <- do() }()
	}
	var errs []error
	for range work {
		err := a.watch(ends)
		cancel()
		if errs = append(errs, err); err == errHangs {
			break
		}
	}
	return errors.Join(errs...)
}

// makeDir makes a new directory, a temporary one for "", and returns its absolute path.
func makeDir(dir string) (string, error) {
	if dir == "" {
		dir, err := os.MkdirTemp("/var/tmp", "varve-torment-")
		return dir, errors.Join(err, os.Chmod(dir, 0o755)) // an unprivileged mount must be able to enter it
	}
	if err := os.Mkdir(dir, 0o755); err != nil {
		return "", err
	}
	return filepath.Abs(dir)
}

// progress logs a summary every minute, until ctx ends.
func (a *arena) progress(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-time.After(time.Minute):
			fmt.Fprintln(a.log, a.summary())
		}
	}
}

func (a *arena) summary() string {
	return fmt.Sprintf("%s: %d files with %d steps and %d shared files with %d calls, %d of them wrong", time.Now().Format(time.DateTime),
		a.doneFiles.Load(), a.doneSteps.Load(), a.sharedFiles.Load(), a.sharedCalls.Load(), a.differences())
}
