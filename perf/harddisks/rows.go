package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/internal/chunkd/hdd"
	"github.com/varvefs/varve/internal/json"
	"github.com/varvefs/varve/perf/internal/systems"
)

// Lengths of the file of one stream, and of each of eight, as multiples of --chunks.
const (
	oneLength   = 4
	eightLength = 1
)

// row is a line of the table.
type row struct {
	name, title, unit string
	needs             string // the row that makes its files
	cold              bool   // it begins without caches
	varveOnly         bool

	before func(*bench) error            // not measured
	load   func(*bench) (float64, error) // returns the amount that the unit counts; for s and ms, nothing
	after  func(*bench) error            // not measured
}

var rows = []row{
	{name: "write_1", title: "one stream written", unit: "MB/s",
		load: flushed(streams(1, oneLength, "--name=one --filename=one --rw=write --end_fsync=1"))},
	{name: "read_1", title: "read back", unit: "MB/s", needs: "write_1", cold: true, load: cat("one", oneLength)},
	{name: "read_next", title: "read by the next host", unit: "MB/s", needs: "read_1",
		before: (*bench).remount, load: cat("one", oneLength)},
	{name: "rand_next", title: "read at random by the next host, 4 KiB, 16 callers", unit: "IOPS", needs: "read_1",
		before: (*bench).remount, load: func(b *bench) (float64, error) { return b.fio(randomReads + "--numjobs=16 --direct=1") }},
	{name: "herd", title: "read by eight hosts at once", unit: "MB/s", needs: "write_1", cold: true,
		before: (*bench).mountHerd, load: (*bench).readHerd, after: (*bench).unmountHerd},
	{name: "write_8", title: "eight streams written", unit: "MB/s",
		load: flushed(streams(8, eightLength, "--name=eight --rw=write --end_fsync=1"))},
	{name: "read_1_of_8", title: "one of them read", unit: "MB/s", needs: "write_8", cold: true,
		load: cat("eight.3.0", eightLength)},
	{name: "read_8", title: "all eight read", unit: "MB/s", needs: "write_8", cold: true,
		load: streams(8, eightLength, "--name=eight --rw=read")},
	{name: "write_64", title: "64 streams of 32 MiB written", unit: "MB/s",
		load: flushed(manyStreams("--rw=write --end_fsync=1 --create_on_open=1"))},
	{name: "read_64", title: "all 64 read", unit: "MB/s", needs: "write_64", cold: true, load: manyStreams("--rw=read")},
	{name: "rand_read_16", title: "random reads of 4 KiB, 16 callers", unit: "IOPS", needs: "write_1", cold: true,
		load: func(b *bench) (float64, error) { return b.fio(randomReads + "--numjobs=16") }},
	{name: "fsync_1", title: "append of 4 KiB with fsync, 1 caller", unit: "IOPS",
		load: written(appends + "--name=sync1")},
	{name: "fsync_16", title: "append of 4 KiB with fsync, 16 callers", unit: "IOPS",
		load: written(appends + "--name=sync16 --numjobs=16")},
	{name: "fsync_overwrite", title: "overwrite of 4 KiB with fsync, 1 caller", unit: "IOPS", needs: "write_1",
		before: (*bench).awaitKept,
		load:   written("--name=log --filename=one --size=64m --bs=4k --rw=write --fsync=1 --time_based --runtime=8")},
	{name: "overwrite", title: "random overwrites of 4 KiB, a tenth of a file", unit: "IOPS", needs: "write_8",
		load: written("--name=overwrite --filename=eight.0.0 --size=128m --io_size=12m " +
			"--bs=4k --rw=randwrite --end_fsync=1")},
	{name: "read_overwritten", title: "that file read", unit: "MB/s", needs: "overwrite", cold: true,
		load: cat("eight.0.0", eightLength)},
	{name: "untar", title: "a source tree unpacked", unit: "files/s", before: (*bench).packSources, load: (*bench).untar},
	{name: "tar_back", title: "that tree read", unit: "files/s", needs: "untar", cold: true,
		load: func(b *bench) (float64, error) { return b.entries, discard("tar", "cf", "-", "-C", b.mnt, "tree") }},
	{name: "epoch_next", title: "third epoch over 400 MB of samples, each on a new host", unit: "files/s",
		before: (*bench).twoEpochs, load: (*bench).epoch},
	{name: "read_beside_write", title: "random reads of 4 KiB, 1 caller beside 4 writers", unit: "IOPS", needs: "write_1", cold: true,
		before: (*bench).startWriters, load: func(b *bench) (float64, error) { return b.fio(randomReads) }, after: (*bench).awaitWriters},
	{name: "wait_alone", title: "a read of 4 KiB on a second mount (less is better)", unit: "ms", needs: "write_8",
		cold: true, load: smallReads},
	{name: "wait_beside_256", title: "beside 256 random reads of the first", unit: "ms", needs: "write_8", cold: true,
		before: beside(eightFiles + "--bs=4k --rw=randread --norandommap --ioengine=libaio --iodepth=32"),
		load:   smallReads, after: (*bench).awaitWriters},
	{name: "wait_beside_reads", title: "beside its eight streams that read", unit: "ms", needs: "write_8", cold: true,
		before: beside(eightFiles + "--bs=1m --rw=read"), load: smallReads, after: (*bench).awaitWriters},
	{name: "wait_beside_writes", title: "beside its eight streams that write", unit: "ms", needs: "write_8", cold: true,
		before: beside(eightWriters), load: smallReads, after: (*bench).awaitWriters},
	{name: "write_beside_writes", title: "a stream of the second mount written beside those", unit: "MB/s", cold: true,
		before: beside(eightWriters), load: secondStream, after: (*bench).awaitWriters},
	{name: "restart", title: "start of a chunkserver (less is better)", unit: "s", cold: true,
		before: (*bench).stopServer, load: (*bench).restartServer},
	{name: "repair", title: "repair after the loss of a chunkserver", unit: "MB/s", needs: "write_8", varveOnly: true,
		before: (*bench).loseServer, load: (*bench).repair},
	{name: "read_beside_repair", title: "one stream read during such a repair", unit: "MB/s", needs: "write_1",
		cold: true, varveOnly: true,
		before: (*bench).beginRepair, load: cat("one", oneLength), after: (*bench).endRepair},
	{name: "repair_small", title: "repair of files of 4 KiB", unit: "chunks/s", varveOnly: true,
		before: (*bench).loseSmallFiles, load: (*bench).repairSmall},
	{name: readDegraded, title: "one stream read, two chunkservers lost", unit: "MB/s", needs: "write_1", cold: true,
		varveOnly: true, before: (*bench).loseTwoServers, load: cat("one", oneLength)},
}

// readDegraded is a row that is run only when it is named: it needs a class that survives two losses.
const readDegraded = "read_degraded"

// Arguments of fio.
const (
	randomReads = "--name=random --filename=one --size=512m --bs=4k --rw=randread --time_based --runtime=8 --norandommap "
	appends     = "--size=64m --bs=4k --rw=write --fsync=1 --create_on_open=1 --time_based --runtime=8 "
	writers     = "--name=writer --numjobs=4 --size=1g --bs=1m --rw=write --create_on_open=1 --time_based --runtime=12"
)

func rowNames() (names []string) {
	for _, r := range rows {
		names = append(names, r.name)
	}
	return names
}

// chooseRows returns the rows of a list in the order of the table; an empty list is all that the cluster can run.
func chooseRows(list string, servers int) ([]string, error) {
	names := rowNames()
	if list == "" {
		unfit := func(name string) bool { return losesServer(name) && servers < 3 || name == readDegraded }
		return slices.DeleteFunc(names, unfit), nil
	}
	chosen := strings.Split(list, ",")
	for _, name := range chosen {
		if !slices.Contains(names, name) {
			return nil, fmt.Errorf("--rows: there is no %q; there are %s", name, strings.Join(names, ","))
		}
		if losesServer(name) && servers < 3 {
			return nil, fmt.Errorf("the row %s wants --servers 3 or more", name)
		}
	}
	return slices.DeleteFunc(names, func(name string) bool { return !slices.Contains(chosen, name) }), nil
}

// withNeeds returns the chosen rows of a system, and those that make their files.
func withNeeds(chosen []string, system string) (run []row) {
	needed := slices.Clone(chosen)
	for _, r := range slices.Backward(rows) {
		if slices.Contains(needed, r.name) && (system == varveName || !r.varveOnly) {
			run, needed = append(run, r), append(needed, r.needs)
		}
	}
	slices.Reverse(run)
	return run
}

// bench runs rows on a cluster.
type bench struct {
	*cluster
	work    func() ([]hdd.Work, error)
	entries float64         // of the source tree
	writers chan error      // in the background
	waits   []time.Duration // of the row's small reads
	lost    bool            // the first chunkserver is down
}

func (b *bench) run() (c column, err error) {
	if err := b.start(); err != nil {
		return c, err
	}
	c.Name = b.System
	if c.Version, err = b.system.Version(); err != nil {
		return c, err
	}
	for _, r := range withNeeds(b.Options.Rows, b.System) {
		f, err := b.measure(r)
		if err != nil {
			return c, fmt.Errorf("%s: %w", r.name, err)
		}
		if slices.Contains(b.Options.Rows, r.name) {
			c.Rows = append(c.Rows, f)
			fmt.Fprintf(os.Stderr, "%s %s: %.1f %s, %d seeks, %.1f disk seconds\n", c.Name, r.name, f.Value, r.unit, f.Total.Seeks, f.Total.Seconds)
		}
	}
	return c, nil
}

func (b *bench) measure(r row) (f figure, err error) {
	if r.cold {
		err = b.remountCold()
	}
	if err == nil && r.before != nil {
		err = r.before(b)
	}
	if err != nil {
		return f, err
	}
	before, err := b.work()
	if err != nil {
		return f, err
	}
	began := time.Now()
	amount, err := r.load(b)
	if err != nil {
		return f, err
	}
	seconds := time.Since(began).Seconds() / b.Options.Slow
	f = figure{Name: r.name, Unit: r.unit, Value: amount / seconds}
	if r.unit == "s" {
		f.Value = seconds
	} else if r.unit == "ms" {
		f.Value, f.P99 = b.wait(0.5), b.wait(0.99)
	}
	if f.Disks, err = b.work(); err != nil {
		return f, err
	}
	for i := range f.Disks {
		f.Disks[i] = f.Disks[i].Since(before[i])
	}
	f.Total = total(f.Disks)
	if r.after != nil {
		err = r.after(b)
	}
	return f, err
}

func total(each []hdd.Work) (sum hdd.Work) {
	for _, w := range each {
		sum = sum.Add(w)
	}
	return sum
}

// fio runs a job in the mount, and returns how many reads and writes it did.
func (b *bench) fio(args string) (float64, error) {
	common := []string{"--output-format=json", "--directory=" + b.mnt, "--fallocate=none", "--group_reporting"}
	out, err := systems.Output(exec.Command("fio", append(common, strings.Fields(args)...)...))
	if err != nil {
		return 0, err
	}
	type direction struct {
		Operations float64 `json:"total_ios"`
	}
	var report struct {
		Jobs []struct {
			Read  direction `json:"read"`
			Write direction `json:"write"`
		} `json:"jobs"`
	}
	if err := json.Unmarshal([]byte(out[max(0, strings.Index(out, "{")):]), &report); err != nil || len(report.Jobs) != 1 {
		return 0, errors.Join(fmt.Errorf("fio printed %.200q", out), err)
	}
	return report.Jobs[0].Read.Operations + report.Jobs[0].Write.Operations, nil
}

// written is a job of fio that ends when its data is on the disks. Its writes are counted.
func written(args string) func(*bench) (float64, error) {
	return flushed(func(b *bench) (float64, error) { return b.fio(args) })
}

// flushed is a load that ends when its data is on the disks.
func flushed(load func(*bench) (float64, error)) func(*bench) (float64, error) {
	return func(b *bench) (float64, error) {
		amount, err := load(b)
		return amount, errors.Join(err, b.flush())
	}
}

// streamBytes is the size of a stream's file.
func (b *bench) streamBytes(length int) int64 { return int64(length*b.Options.Chunks) * chunk.Size }

// streams is a job of fio with n files of a length. Its megabytes are counted.
func streams(n, length int, args string) func(*bench) (float64, error) {
	return func(b *bench) (float64, error) {
		_, err := b.fio(fmt.Sprintf("%s --bs=1m --numjobs=%d --size=%d", args, n, b.streamBytes(length)))
		return float64(b.streamBytes(n*length)) / 1e6, err
	}
}

// manyStreams is a job of fio with 64 files of 32 MiB.
func manyStreams(args string) func(*bench) (float64, error) {
	return func(b *bench) (float64, error) {
		_, err := b.fio("--name=many --numjobs=64 --thread --size=32m --bs=256k " + args)
		return 64 * 32 << 20 / 1e6, err
	}
}

// awaitKept waits until the chunks have left the disks that their class has only for writing.
func (b *bench) awaitKept() error {
	v, ok := b.system.(systems.Varve)
	if !ok || !b.Options.SSD || !strings.Contains(b.Options.Class, "--write") {
		return nil
	}
	return b.await("the file has left the SSDs", func() (bool, error) {
		out, err := systems.Output(v.Command("fileinfo", filepath.Join(b.mnt, "one")))
		return !strings.Contains(out, "ssd"), err
	})
}

func cat(name string, length int) func(*bench) (float64, error) {
	return func(b *bench) (float64, error) {
		_, err := systems.Output(exec.Command("sh", "-c", `cat "$0" >/dev/null`, filepath.Join(b.mnt, name)))
		return float64(b.streamBytes(length)) / 1e6, err
	}
}

// discard runs a program with a pipe as its output: tar reads no files when it writes to /dev/null.
func discard(program string, args ...string) error {
	cmd := exec.Command(program, args...)
	cmd.Stdout, cmd.Stderr = io.Discard, os.Stderr
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("%s: %w", cmd, err)
	}
	return nil
}

func (b *bench) archive() string { return filepath.Join(b.Dir, "sources.tar") }

// packSources makes an archive of two packages of Go's library.
func (b *bench) packSources() error {
	root, err := systems.Output(exec.Command("go", "env", "GOROOT"))
	if err != nil {
		return err
	}
	list, err := systems.Output(exec.Command("tar", "cvf", b.archive(), "-C", root+"/src", "runtime", "net"))
	b.entries = float64(1 + strings.Count(list, "\n"))
	return errors.Join(err, os.Mkdir(b.mnt+"/tree", 0o755))
}

func (b *bench) untar() (float64, error) {
	err := discard("tar", "xf", b.archive(), "-C", b.mnt+"/tree")
	// statfs waits for an answer of the master, and the sync for the files that a mount of Varve still has.
	return b.entries, errors.Join(err, unix.Statfs(b.mnt, new(unix.Statfs_t)), discard("sync", b.mnt), b.flush())
}

// startWriters returns when they have filled the queues.
func (b *bench) startWriters() error {
	b.writers = make(chan error, 1)
	go func() { _, err := b.fio(writers); b.writers <- err }()
	time.Sleep(3 * time.Second)
	return nil
}

func (b *bench) awaitWriters() error { return errors.Join(<-b.writers, b.flush()) }

func (b *bench) stopServer() error {
	return errors.Join(b.endServer(0, syscall.SIGTERM), b.flush(), dropCaches())
}

func (b *bench) restartServer() (float64, error) {
	if err := b.startServer(0); err != nil {
		return 0, err
	}
	return 0, b.awaitDisks(len(b.disks))
}
