package report

import (
	"fmt"
	"slices"
	"strings"

	"github.com/varvefs/varve/wire"
)

// forgetAfter is how long a chunkserver must have been away before the master suggests forgetting it: a restart of its
// host takes minutes.
const forgetAfter = 3600 * second

// serverDown reports a chunkserver that is not connected, one of all.
func serverDown(s *wire.ServerStatus, all []wire.ServerStatus) wire.Problem {
	p := wire.Problem{
		Kind: "server-down", Level: wire.LevelWarning, Server: s.ID,
		Text: fmt.Sprintf("Chunkserver %s (%s) is not connected.", s.ID, at(s)),
		Remedy: "Start it again on its host (systemctl restart varve-chunkd). If it runs, its log says why it does " +
			"not reach the master.",
	}
	switch {
	case slices.ContainsFunc(all, func(o wire.ServerStatus) bool { return o.Addr == s.Addr && o.State == "up" }):
		p.Remedy = "A chunkserver with other disks runs at its address. If the disks are only not mounted, stop that " +
			"one, mount them and start it again."
	case s.Seen < seconds(forgetAfter):
		return p
	}
	p.Remedy += " If it will never come back, forget it; that is refused while it may have the only copy of a chunk."
	p.Command = "varve server forget " + quoted(s.ID)
	return p
}

// server reports a chunkserver, one of all, and its disks.
func (f *findings) server(s *wire.ServerStatus, all []wire.ServerStatus) {
	if s.Maintenance {
		f.maintenance(s)
	}
	if s.State == "down" {
		if s.Maintenance || s.Drain == wire.DrainRemoved {
			return
		}
		f.add(serverDown(s, all))
		return
	}
	f.awaitedLogs(s)
	for i := range s.Disks {
		d := &s.Disks[i]
		p := wire.Problem{Kind: "disk-" + d.State, Level: wire.LevelWarning, Server: s.ID, Disk: d.Path}
		switch {
		case d.AwaitsLog, d.Drain == wire.DrainRemovable, d.Drain == wire.DrainRemoved:
			continue
		case d.State == "failed":
			p.Text = fmt.Sprintf("Disk %s of chunkserver %s has failed: %s.", d.Path, at(s), d.Error)
			p.Remedy = fmt.Sprintf("Its chunks are copied from other disks. If it was only not mounted, mount it on "+
				"that host: it is taken back within seconds. After an error that will not come again, reload the "+
				"chunkserver (systemctl reload varve-chunkd). Else put a new disk in its place and say so there: "+
				"touch %s.", quoted(strings.TrimSuffix(d.Path, "/")+"/new-disk"))
			if d.ID != "" && !d.Forgotten {
				p.Remedy += fmt.Sprintf(" Then, or if it will not be replaced: varve disk forget %s", d.ID)
			}
		case d.State == wire.DiskMissing:
			p.Text, p.Remedy = missingDisk(s, d)
			p.Command = "varve disk forget " + d.ID
		case d.State == "slow":
			p.Text = fmt.Sprintf("Disk %s of chunkserver %s is slow: %s. Nothing new is placed on it.", d.Path,
				at(s), d.Error)
			p.Remedy = "Look at the disk on its host (smartctl, the kernel's log). It is used as before when it has " +
				"been quick for half a minute; if this comes again, replace it."
		case d.State == "ok" && d.Held && d.Amplification >= heldAmplification:
			p.Kind = "disk-cleaning"
			p.Text = fmt.Sprintf("Writes to disk %s of chunkserver %s wait for its cleaning: it writes %.1f bytes for each "+
				"byte of data.", d.Path, at(s), d.Amplification)
			p.Remedy = "The fuller a disk is, the more it must copy to reuse space. Add disks, or delete files or snapshots."
		case d.State == "ok" && d.ScrubBehind > 0:
			p.Kind = "disk-scrub-late"
			p.Text = fmt.Sprintf("Disk %s of chunkserver %s is not checked as often as it should be: its scrubber is "+
				"%.1f hours late.", d.Path, at(s), d.ScrubBehind/3600)
			p.Remedy = "If the chunkserver was down for long, it catches up by itself. Else set a longer " +
				"chunkd.scrub there, or take load off the disk."
		case d.State == "full" && d.Error != "":
			p.Text = fmt.Sprintf("Disk %s of chunkserver %s is full: %s.", d.Path, at(s), d.Error)
			p.Remedy = "Free space on the file system that has the directory, or add a disk."
		case d.State == "full":
			p.Text = fmt.Sprintf("Disk %s of chunkserver %s is full.", d.Path, at(s))
			f.Leader.fullDisk(&p)
		default:
			continue
		}
		f.add(p)
	}
}

// maintenance reports a chunkserver in maintenance.
func (f *findings) maintenance(s *wire.ServerStatus) {
	until := "until somebody ends it"
	if s.Until != 0 {
		until = "until " + f.Format.Time(s.Until)
	}
	text := fmt.Sprintf("Chunkserver %s (%s) is in maintenance %s.", s.ID, at(s), until)
	if s.State == "down" {
		text += " It is away; what it has is not copied as long as there is another copy."
	}
	f.notes = append(f.notes, wire.Problem{
		Kind: "maintenance", Level: wire.LevelNote, Server: s.ID, Text: text,
		Remedy:  "When the work is done, start it and run the command.",
		Command: "varve server maintenance off " + quoted(s.ID),
	})
}

// missingDisk names a disk that its chunkserver no longer reports.
func missingDisk(s *wire.ServerStatus, d *wire.DiskStatus) (text, remedy string) {
	text = fmt.Sprintf("Disk %s (%s) of chunkserver %s is missing: ", d.Path, d.ID, at(s))
	const forget = " If it is gone for good, forget it; that is refused while it may have the only copy of a chunk."
	replaced := func(o wire.DiskStatus) bool { return o.Path == d.Path && o.State != wire.DiskMissing }
	if slices.ContainsFunc(s.Disks, replaced) {
		return text + "another disk is in its place.",
			"If it is only not mounted, mount it on another directory, add that to chunkd.dirs and reload the " +
				"chunkserver." + forget
	}
	return text + "the chunkserver runs without it.",
		"Put it back into chunkd.dirs on that host and reload the chunkserver." + forget
}

// addresses reports chunkservers that are not reached or refused, and trouble with the virtual addresses.
func (f *findings) addresses() {
	l := f.Leader
	for _, c := range l.Peers {
		named := slices.ContainsFunc(l.Suspects.Starved, func(f wire.Fault) bool { return f.Server == c.ID })
		if c.Connected && c.Unreachable != nil && !named {
			text := fmt.Sprintf("Chunkserver %s is connected, but others do not reach it at %s: %v. Let it listen "+
				"there (chunkd.listen) and open the port in the firewall, or set chunkd.advertise to an address at "+
				"which all hosts reach it.", onHost(c.ID.String(), c.Name), c.Addr, c.Unreachable)
			f.add(wire.Problem{
				Kind: "server-unreachable", Level: wire.LevelWarning, Server: c.ID.String(), Text: text,
				Remedy: "Mounts read what only it has in vain. Change chunkd.listen or chunkd.advertise in its " +
					"configuration and restart it, or open the port.",
			})
		}
	}
	for _, text := range l.Conflicts {
		f.add(wire.Problem{
			Kind: "server-refused", Level: wire.LevelWarning, Text: text + ".",
			Remedy: "The chunkserver is left out until that is done; it tries again by itself.",
		})
	}
	for _, text := range l.Concerns {
		f.add(wire.Problem{
			Kind: "address", Level: wire.LevelWarning, Text: text,
			Remedy: "It is about the virtual addresses (master.vip) and the network of the leading master's host; " +
				"mounts that know the masters by their own addresses go on.",
		})
	}
}

// heldAmplification is from where on cleaning that holds writers up is a problem: it takes two thirds of the disk's time.
const heldAmplification = 2
