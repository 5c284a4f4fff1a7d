package checks

import "cmp"

// Kind names a check. It is on the wire, in metrics, and behind "check-" in the kind of a problem.
type Kind string

// The checks.
const (
	Stall       Kind = "stall"
	Memory      Kind = "memory"
	Descriptors Kind = "descriptors"
	Space       Kind = "space"
	KeyFile     Kind = "key-file"

	MemoryLimit Kind = "memory-limit"
	Changelog   Kind = "changelog"
	Image       Kind = "image"
	ImageFetch  Kind = "image-fetch"
	Prune       Kind = "prune"
	History     Kind = "history"

	ClusterNetwork Kind = "cluster-network"

	Copy   Kind = "copy"
	Move   Kind = "move"
	Recode Kind = "recode"
	Delete Kind = "delete"
	Trim   Kind = "trim"

	Checkpoint Kind = "checkpoint"
	Superblock Kind = "superblock"
	Container  Kind = "container"
	Prepare    Kind = "prepare"
	Clean      Kind = "clean"
	DiskList   Kind = "disk-list"

	SSD         Kind = "ssd"
	UnusedSSD   Kind = "ssd-unused"
	SSDDeletion Kind = "ssd-deleted"
)

type check struct {
	kind     Kind
	tolerant bool   // single failures are ignored; see tolerated
	text     string // follows the name of the daemon
	remedy   string
}

const (
	seeDir  = "Check the owner, the rights and the free space of its directory."
	seeDisk = "Check the owner and the free space of the disk's directory, and the kernel's log; drain a disk that is at fault."
	seeLog  = "Its log has each failed order. The master goes on trying."
)

// all lists the checks, causes before their consequences.
var all = []check{
	{kind: Memory, text: "is running out of memory",
		remedy: "Give its host or cgroup more. A master needs memory for each file, also in the trash and in snapshots, " +
			"and refuses new files at master.memory-limit; any other daemon is killed by the kernel."},
	{kind: MemoryLimit, text: "refuses new files, clones and snapshots",
		remedy: "Remove files or snapshots, and run 'varve trash purge --all DIR'. Or restart the master that is named with more " +
			"memory, and with a higher master.memory-limit if that is set."},
	{kind: Stall, text: "stands still",
		remedy: "A leader hands over if another master can take over. Check whether a disk of that host hangs. " +
			"If none does, the process starts again after five minutes; report the stacks in its log as a bug."},
	{kind: Descriptors, text: "has run out of file descriptors",
		remedy: "It accepts no connections. Raise its limit of open files (LimitNOFILE)."},
	{kind: Space, text: "is running out of disk space",
		remedy: "Free space on that file system, but remove no image or changelog. Changes stop when most voters have none."},
	{kind: KeyFile, tolerant: true, text: "cannot use a file of the cluster key",
		remedy: "It goes on with the keys that it has read, but may not start again. Put the file back, with its owner and mode."},

	{kind: Changelog, text: "cannot extend its changelog", remedy: seeDir},
	{kind: Image, text: "cannot write images of the tree",
		remedy: seeDir + " Until then the changelog grows, and so does the time for a start."},
	{kind: ImageFetch, tolerant: true, text: "cannot fetch an image from a master", remedy: seeDir},
	{kind: Prune, text: "cannot remove old images and changelog", remedy: seeDir},
	{kind: History, text: "cannot save the figures of 'varve history'", remedy: seeDir},

	{kind: ClusterNetwork, text: "cannot use the cluster network",
		remedy: "Traffic between chunkservers takes another network meanwhile, and returns by itself. Check links, " +
			"switches and firewalls at both ends, and the settings chunkd.cluster-network and chunkd.listen."},
	{kind: Copy, tolerant: true, text: "keeps failing to copy chunks", remedy: seeLog},
	{kind: Move, tolerant: true, text: "keeps failing to move chunks between its disks", remedy: seeLog},
	{kind: Recode, tolerant: true, text: "keeps failing to code or rebuild stripes", remedy: seeLog},
	{kind: Delete, tolerant: true, text: "keeps failing to delete chunks", remedy: seeLog},
	{kind: Trim, tolerant: true, text: "keeps failing to free the space of truncated files", remedy: seeLog},

	{kind: Checkpoint, text: "cannot write checkpoints of the index",
		remedy: seeDisk + " Until then its memory grows, and so does the time for a start."},
	{kind: Superblock, text: "cannot write the superblock", remedy: seeDisk},
	{kind: Container, tolerant: true, text: "cannot create files for more data", remedy: seeDisk},
	{kind: Prepare, tolerant: true, text: "keeps failing to prepare segments", remedy: seeDisk},
	{kind: Clean, tolerant: true, text: "keeps failing to reclaim the space of segments", remedy: seeDisk},
	{kind: DiskList, text: "cannot store the list of its disks", remedy: seeDisk + " Then restart the chunkserver."},
	{kind: SSD, text: "cannot use its SSD",
		remedy: "The hard disks serve without it, more slowly. Mount or replace it, or remove chunkd.ssd; then restart the chunkserver."},
	{kind: UnusedSSD, text: "has no use for its SSD",
		remedy: "If its disks are hard disks, set chunkd.disk-kind = \"hdd\"; if not, remove chunkd.ssd. Then restart the chunkserver."},
	{kind: SSDDeletion, text: "has had to replace a file of its SSD",
		remedy: "Nothing is lost, but a crash at that moment can cost synced writes. Delete no log of a disk that serves. " +
			"This notice ends after an hour, or with 'systemctl reload varve-chunkd'."},
}

// Explain says what fails and why, in words that follow the name of the daemon, and what to do about it.
func (f Failure) Explain() (text, remedy string) {
	text, remedy = "fails the check "+string(f.Kind), "Its log says more." // a kind from a later version
	for _, c := range all {
		if c.kind == f.Kind {
			text, remedy = c.text, c.remedy
		}
	}
	remedy = cmp.Or(ssdRemedies[f.SSD], remedy)
	if f.Disk != "" {
		text += " on " + f.Disk
	}
	return text + ": " + f.Cause, remedy
}
