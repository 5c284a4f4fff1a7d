package main

import (
	"slices"
	"strings"
)

// part is a marked section of BENCHMARKS.md, and how it is measured.
type part struct {
	name, title string
	compares    bool     // with MooseFS
	commands    []string // for the shell
	rows        []row
	table       func(rows []row, outputs []string) ([][]string, error) // from what the commands print
	note        func(rows []row, outputs []string) string              // what stands below the table, or nil
}

type row struct {
	key      string // the suite's name for it
	label    string
	headline bool // the README has it; other rows only if Varve is slower
}

const takeover = "bin/takeover --what kill --key --sessions 200 --files 3000 --rounds 3 --calm 10s"

var parts = []part{
	{name: "ssd", title: "SSD", compares: true, rows: ssdRows, table: ssdTable, commands: []string{
		"OPTIONS=noshortcircuit perf/moosefs.sh --json --rounds 3 --size 512MiB --duration 1s --files 2000 --part data,names",
	}},
	{name: "programs", title: "Programs over 1 ms", compares: true, rows: programsRows, table: programsTable,
		commands: []string{"bin/programs"}},
	{name: "mounts", title: "Several mounts", compares: true, rows: mountsRows, table: mountsTable, commands: []string{
		"OPTIONS=noshortcircuit MOUNTS=4 perf/moosefs.sh --json --rounds 3 --size 128MiB --duration 1s",
	}},
	{name: "hdd", title: "Hard disks", compares: true, rows: hddRows, table: hddTable, commands: []string{
		"bin/harddisks --json - --systems varve,moosefs --slow 4 \\\n  --rows " + keys(hddRows),
	}},
	{name: "peers", title: "Other systems", rows: peersRows, table: peersTable, note: peersNote, commands: []string{
		"OPTIONS=noshortcircuit perf/peers.sh --json --size 512MiB --duration 1s --files 2000 --part data,names",
	}},
	{name: "stages", title: "Serial stages", rows: stagesRows, table: boundsTable, note: stagesNote, commands: []string{
		"bin/varve-locks perf stages --json --dir /var/tmp/varve-stages --duration 6s",
	}},
	{name: "failover", title: "Failover", rows: []row{{label: "busy"}, {label: "idle"}}, table: failoverTable,
		commands: []string{takeover + " --in-use 3000", takeover + " --rest 150s"}},
}

var ssdRows = []row{
	{"seq write 1 MiB, fsync at the end", "sequential write", true},
	{"seq read 1 MiB", "sequential read", true},
	{"seq read 1 MiB, direct", "sequential read, direct", false},
	{"rand read 4 KiB, 1 caller", "random 4 KiB reads, 1 thread", true},
	{"rand read 4 KiB, 16 callers", "random 4 KiB reads, 16 threads", true},
	{"rand read 4 KiB, direct, 16 callers", "random 4 KiB reads, direct, 16 threads", false},
	{"rand write 4 KiB, direct, 16 callers", "random 4 KiB writes, direct, 16 threads", false},
	{"rand write 4 KiB, fsync after each", "random 4 KiB writes with fsync, 1 thread", false},
	{"rand write 4 KiB, fsync after each, 16 callers", "random 4 KiB writes with fsync, 16 threads", false},
	{"rand write 4 KiB, direct, O_DSYNC, 16 callers", "random 4 KiB writes, direct, O_DSYNC, 16 threads", false},
	{"append 4 KiB, fsync after each, 16 files", "4 KiB appends with fsync, 16 files", false},
	{"create", "create empty files", false},
	{"stat, cold", "stat, cold", false},
	{"write 4 KiB files", "write 4 KiB files", true},
	{"read 4 KiB files, cold", "read 4 KiB files, cold", true},
	{"ls -l, cold", "ls -l, cold", false},
	{"rename", "rename files", false},
	{"unlink", "remove files", false},
	{"create, 8 threads", "create empty files, 8 threads", false},
}

var peersRows = only(ssdRows, "sequential write", "sequential read", "random 4 KiB reads, 1 thread",
	"random 4 KiB reads, 16 threads", "4 KiB appends with fsync, 16 files", "create empty files", "stat, cold",
	"write 4 KiB files", "read 4 KiB files, cold", "remove files")

var stagesRows = []row{
	{key: "seq write 1 MiB, fsync each 64", label: "write"},
	{key: "seq write 1 MiB, O_RDWR, fsync each 64", label: "write, O_RDWR"},
	{key: "seq read 1 MiB", label: "read"},
	{key: "seq read 1 MiB, direct", label: "read, direct"},
	{key: "rand read 4 KiB, 16 callers", label: "4 KiB reads"},
	{key: "rand read 4 KiB, direct, 16 callers", label: "4 KiB reads, direct"},
}

var programsRows = []row{
	{"untar", "unpack a source tree", true},
	{"find", "find", false},
	{"grep", "grep -r", true},
	{"tar_sorted", "tar, sorted by name", false},
	{"git_status", "git status", true},
	{"git_status_idle", "git status, after idling", false},
	{"imports", "Python imports", true},
	{"imports_idle", "Python imports, after idling", false},
	{"cp", "cp -a", true},
	{"chmod", "chmod -R", false},
	{"untar_over", "unpack over an existing tree", false},
	{"samples", "write samples of 30 to 300 kB", false},
	{"epoch", "read samples in random order", true},
}

var mountsRows = []row{
	{"a file each: write", "write one file each", true},
	{"a file each: read", "read one file each", false},
	{"one file in segments: write", "write separate ranges of one file", true},
	{"one file in segments: read", "read separate ranges of one file", false},
	{"one file strided by 1 MiB: write", "write interleaved 1 MiB blocks of one file", false},
	{"one file strided by 1 MiB: read", "read interleaved 1 MiB blocks of one file", false},
	{"one file strided by 47,008 bytes: write", "write interleaved 47 kB blocks of one file", false},
	{"one file strided by 47,008 bytes: read", "read interleaved 47 kB blocks of one file", false},
	{"one log: appends of all", "append to one log", true},
	{"one log: appends of one, followed by the others", "append to a log that the other mounts follow", false},
	{"a directory each: create", "create files in one directory each", false},
	{"a directory each: stat", "stat files in one directory each", false},
	{"a directory each: read", "read files in one directory each", false},
	{"a directory each: unlink", "remove files in one directory each", false},
	{"one directory: create", "create files in a shared directory", true},
	{"one directory: stat", "stat files in a shared directory", true},
	{"one directory: read", "read files in a shared directory", false},
	{"one directory: unlink", "remove files in a shared directory", true},
	{"a counter under a lock", "increment a counter under a lock", false},
	{"a small file from mount to mount", "relay small files from mount to mount", true},
	{"one file strided by 47,008 bytes: collective write", "collective MPI-IO writes of 47 kB (emulated)", true},
}

var hddRows = []row{
	{"write_1", "sequential write", true},
	{"read_1", "sequential read", true},
	{"write_8", "sequential write of 8 files at once", false},
	{"read_1_of_8", "sequential read of one of 8 files written at once", false},
	{"read_8", "sequential read of 8 files at once", false},
	{"rand_read_16", "random 4 KiB reads, 16 processes", false},
	{"fsync_1", "4 KiB appends with fsync, 1 file", true},
	{"fsync_16", "4 KiB appends with fsync, 16 files", false},
	{"overwrite", "random 4 KiB overwrites of a tenth of a file", false},
	{"read_overwritten", "sequential read after random overwrites", false},
	{"untar", "unpack a source tree", true},
	{"tar_back", "read a source tree", false},
	{"read_beside_write", "random 4 KiB reads beside 4 writers", false},
}

func only(rows []row, labels ...string) []row {
	return slices.DeleteFunc(slices.Clone(rows), func(r row) bool { return !slices.Contains(labels, r.label) })
}

func keys(rows []row) string {
	var list []string
	for _, r := range rows {
		list = append(list, r.key)
	}
	return strings.Join(list, ",")
}

// with adds options to the commands.
func (p part) with(args string) part {
	var commands []string
	for _, command := range p.commands {
		commands = append(commands, strings.TrimSpace(command+" "+args))
	}
	p.commands = commands
	return p
}
