// Command harddisks measures real clusters of Varve and of MooseFS, one after the other, on modelled hard disks
// (internal/chunkd/hdd), and prints one table in Markdown. "make bench-hdd" runs it; it needs root.
//
//	harddisks                                     all rows, with MooseFS if it is installed
//	harddisks --rows write_1,read_1 --json FILE   some rows, and the figures as JSON too
//	harddisks --servers 6 --class 'ec(4,2)'       Varve alone, with a storage class in place of two copies
//
// Each disk is an image file behind FUSE, which delays the requests, and a loop device with XFS. Files have two
// copies, and the mount reads through connections. A row has a rate, the seeks, and the seconds for which all disks
// together were busy, with whatever the system does in the background meanwhile. The last two hardly depend on the
// machine. --slow stretches the disks' times, so that the processors are not the limit; rates and seconds are
// those of disks at full speed. The timers of the daemons are not stretched: beyond --slow 6 Varve may take busy disks
// for sick ones.
//
// A row of streams lasts until the disk with the most chunks is done. On six disks that bounds writes to 533 MB/s;
// with --chunks 3 each disk can get as many as the others.
//
// This process owns the disks. The cluster and its load run in a second one, the runner, in mount, network and PID
// namespaces of their own: when the runner ends, the kernel ends every daemon and removes every mount.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/varvefs/varve/conf"
)

// The systems.
const (
	varveName   = "Varve"
	moosefsName = "MooseFS"
)

// options say what is measured.
type options struct {
	Varve    string   `json:"-"`
	Systems  []string `json:"-"`
	Rows     []string `json:"-"`
	Dir      string   `json:"-"`
	JSON     string   `json:"-"`
	Servers  int      `json:"servers"`
	Disks    int      `json:"disks_per_server"`
	DiskSize int64    `json:"disk_bytes"`
	Slow     float64  `json:"slow"`
	Files    int      `json:"small_files"`
	Chunks   int      `json:"stream_chunks"`
	Class    string   `json:"class,omitempty"`
	SSD      bool     `json:"ssd,omitempty"`
}

func main() {
	var err error
	if os.Getenv(runnerVariable) != "" {
		err = runner()
	} else {
		ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
		err = run(ctx, os.Args[1:], os.Stdout)
		stop()
	}
	if err != nil && !errors.Is(err, flag.ErrHelp) {
		fmt.Fprintln(os.Stderr, "harddisks:", err)
		os.Exit(1)
	}
}

func parse(args []string) (o options, err error) {
	f := flag.NewFlagSet("harddisks", flag.ContinueOnError)
	size := conf.Size(1 << 40)
	f.StringVar(&o.Varve, "varve", "bin/varve", "the varve binary")
	systems := f.String("systems", "", "varve, moosefs or varve,moosefs (default: both if MooseFS is installed)")
	chosen := f.String("rows", "", "some of "+strings.Join(rowNames(), ",")+" (default: all)")
	f.StringVar(&o.Dir, "dir", "/var/tmp", "directory for the disks' images; all rows write about 10 GB")
	f.StringVar(&o.JSON, "json", "", "write the figures to this file as JSON, too; - prints them instead of the table")
	f.IntVar(&o.Servers, "servers", 3, "chunkservers")
	f.IntVar(&o.Disks, "disks", 2, "disks of each chunkserver")
	f.IntVar(&o.Files, "files", 10_000, "files of the row repair_small")
	f.IntVar(&o.Chunks, "chunks", 2, "chunks of each of eight streams; one stream has four times as many")
	f.StringVar(&o.Class, "class", "", "rule of the files' storage class, such as 3 or ec(4,2); leaves MooseFS out")
	f.BoolVar(&o.SSD, "ssd", false, "give each of Varve's chunkservers a directory below --dir as its SSD, whose cache is not "+
		"emptied for cold rows; with a --class that names ssd, such as '--write 2ssd --keep 2hdd', as one more disk")
	f.Var(&size, "disk-size", "bytes of each disk")
	f.Float64Var(&o.Slow, "slow", 3, "stretch the disks' times by this factor; raise it if the processors are the limit")
	if err := f.Parse(args); err != nil {
		return o, err
	}
	o.DiskSize = int64(size) &^ (1<<20 - 1)
	switch {
	case f.NArg() > 0:
		return o, fmt.Errorf("unexpected argument %q; rows are chosen by --rows", f.Arg(0))
	case o.Servers < 2 || o.Servers > 100 || o.Disks < 1 || o.Disks > 100:
		return o, errors.New("--servers wants 2 to 100, since files have two copies, and --disks 1 to 100")
	case !(o.Slow >= 1 && o.Slow <= 100):
		return o, errors.New("--slow wants 1 to 100")
	case o.Files < 1:
		return o, errors.New("--files wants at least 1")
	case o.Chunks < 2 || o.Chunks > 1000:
		return o, errors.New("--chunks wants 2 to 1000")
	case o.DiskSize < 16<<30:
		return o, errors.New("--disk-size wants at least 16GiB")
	}
	if o.Class != "" {
		*systems = "varve"
	}
	if o.Rows, err = chooseRows(*chosen, o.Servers); err != nil {
		return o, err
	}
	o.Systems, err = chooseSystems(*systems)
	return o, err
}

func chooseSystems(list string) ([]string, error) {
	switch strings.ToLower(list) {
	case "varve":
		return []string{varveName}, nil
	case "moosefs":
		return []string{moosefsName}, nil
	case "":
		if err := installed(moosefsPrograms); err != nil {
			fmt.Fprintln(os.Stderr, "harddisks: MooseFS is left out:", err)
			return []string{varveName}, nil
		}
		fallthrough
	case "varve,moosefs", "moosefs,varve":
		return []string{varveName, moosefsName}, nil
	}
	return nil, fmt.Errorf("--systems %s: there are varve and moosefs", list)
}

// program is one that must be installed, and Debian's package of it.
type program struct{ name, pkg string }

var (
	loadPrograms    = []program{{"mkfs.xfs", "xfsprogs"}, {"fio", "fio"}, {"tar", "tar"}, {"go", "golang"}}
	moosefsPrograms = []program{{"mfsmaster", "moosefs-master"}, {"mfschunkserver", "moosefs-chunkserver"},
		{"mfsmount", "moosefs-client"}, {"mfscli", "moosefs-cli"}}
)

func installed(programs []program) error {
	var names, packages []string
	for _, p := range programs {
		if _, err := exec.LookPath(p.name); err != nil {
			names, packages = append(names, p.name), append(packages, p.pkg)
		}
	}
	if names != nil {
		return fmt.Errorf("%s not found; on Debian: apt-get install %s", strings.Join(names, ", "), strings.Join(packages, " "))
	}
	return nil
}

// prepare checks what the machine must have, and makes the paths absolute.
func (o *options) prepare() (err error) {
	programs := loadPrograms
	if slices.Contains(o.Systems, moosefsName) {
		programs = slices.Concat(programs, moosefsPrograms)
	}
	if err := installed(programs); err != nil {
		return err
	}
	if os.Geteuid() != 0 {
		return errors.New("loop devices, mounts and namespaces need root; run it with sudo")
	}
	if slices.Contains(o.Systems, varveName) {
		if o.Varve, err = exec.LookPath(o.Varve); err != nil {
			return fmt.Errorf("%w; run 'make build', or name the binary with --varve", err)
		}
		if o.Varve, err = filepath.Abs(o.Varve); err != nil {
			return err
		}
	}
	if o.Dir, err = filepath.Abs(o.Dir); err != nil {
		return err
	}
	return os.MkdirAll(o.Dir, 0o755)
}

func run(ctx context.Context, args []string, out io.Writer) error {
	o, err := parse(args)
	if err == nil {
		err = o.prepare()
	}
	if err != nil {
		return err
	}
	if o.JSON != "" && o.JSON != "-" { // a bad path shall not cost a whole run
		if err := os.WriteFile(o.JSON, nil, 0o644); err != nil {
			return err
		}
	}
	r := newReport(o)
	for _, name := range o.Systems {
		c, err := measure(ctx, o, name)
		if ctx.Err() != nil {
			return errors.New("interrupted")
		}
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		r.Systems = append(r.Systems, c)
	}
	return r.print(out, o.JSON)
}
