package report

import (
	"cmp"
	"fmt"

	"github.com/varvefs/varve/internal/units"
	"github.com/varvefs/varve/wire"
)

// markDrains notes on chunkservers and disks how far their drains are. A disk without one of its own has its
// chunkserver's.
func markDrains(servers []wire.ServerStatus, drains []wire.DrainStatus) {
	if len(drains) == 0 {
		return
	}
	type part struct{ server, disk string }
	states := map[part]string{}
	for i := range drains {
		states[part{drains[i].Server, drains[i].Disk}] = drains[i].State
	}
	for i := range servers {
		s := &servers[i]
		s.Drain = states[part{s.ID, ""}]
		removed, kept := 0, 0
		for k := range s.Disks {
			d := &s.Disks[k]
			if d.Drain = cmp.Or(states[part{s.ID, d.ID}], s.Drain); d.Drain == wire.DrainRemoved {
				removed++
			} else if d.ID != "" && !d.Forgotten {
				kept++
			}
		}
		if s.State == "down" && removed > 0 && kept == 0 {
			s.Drain = wire.DrainRemoved
		}
	}
}

// closedSpace is the free space of a chunkserver that nothing is placed in, as it is drained.
func closedSpace(s *wire.ServerStatus) (bytes uint64) {
	for i := range s.Disks {
		if d := &s.Disks[i]; d.Drain != "" {
			bytes += d.Free
		}
	}
	return bytes
}

// drains reports each drain: as a problem if it cannot go on, and else as a note.
func (f *findings) drains() {
	for i := range f.Leader.Drains {
		d := &f.Leader.Drains[i]
		name, kind, id := fmt.Sprintf("Chunkserver %s (%s)", d.Server, d.Addr), "server", d.Server
		if d.Disk != "" {
			name, kind, id = fmt.Sprintf("Disk %s (%s) of chunkserver %s", d.Path, d.Disk, d.Addr), "disk", d.Disk
		}
		p := wire.Problem{Kind: "drain-" + d.State, Level: wire.LevelNote, Server: d.Server, Disk: d.Path}
		forget := fmt.Sprintf("varve %s forget %s", kind, quoted(id))
		if d.Last {
			forget = "varve server forget " + quoted(d.Server)
		}
		switch {
		case d.State == wire.DrainRemoved:
			p.Text, p.Remedy, p.Command = name+" was drained, and is gone.", "If it is not to come back, forget it.", forget
		case d.State == wire.DrainRemovable:
			p.Text, p.Command = name+" is drained, and can be removed.", forget
			p.Remedy = d.Removal() + ", then run the command."
		case d.Blocked:
			p.Kind, p.Level = "drain-blocked", wire.LevelWarning
			p.Text = fmt.Sprintf("%s is to be drained, but that cannot go on: %s.", name, d.Waits)
			p.Remedy, p.Command = "The drain goes on by itself then; the command cancels it.", "varve "+kind+" undrain "+id
			if d.Marked {
				p.Remedy, p.Command = "The drain goes on by itself then. To cancel it, remove the * in chunkd.dirs.", ""
			}
			f.add(p)
			continue
		default:
			p.Kind, p.Text = "drain", f.draining(name, d)
			p.Remedy, p.Command = "Do not remove it yet; the command waits for the end.", "varve "+kind+" drain --wait "+id
		}
		f.notes = append(f.notes, p)
	}
}

func (f *findings) draining(name string, d *wire.DrainStatus) string {
	text := fmt.Sprintf("%s is being drained since %s, by %s: %d chunks with about %s are left", name,
		f.Format.Time(d.Since), cmp.Or(d.By, "an operator"), d.Chunks, units.Bytes(d.Bytes))
	switch {
	case d.Waits != "":
		text += "; " + d.Waits
	case d.Left >= 0:
		text += ", for about " + f.Format.Duration(int64(d.Left+1)*second)
	}
	return text + "."
}
