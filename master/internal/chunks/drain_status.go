package chunks

import (
	"fmt"
	"slices"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/master/internal/inventory"
	"github.com/varvefs/varve/master/placement"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// List describes all drains, by chunkserver and disk. The result is not nil.
func (t *Drains) List() []wire.DrainStatus {
	list := []wire.DrainStatus{}
	if len(t.all) == 0 {
		return list
	}
	all := t.outlook()
	for _, d := range t.sorted() {
		if d.logged {
			list = append(list, t.describe(d, all))
		}
	}
	return list
}

// outlook is what all drains have in common.
type outlook struct {
	complete bool    // see Census.Complete
	seconds  float64 // until all have ended, as they share their speed; negative: not known
}

func (t *Drains) outlook() outlook {
	return outlook{complete: t.census.Complete(), seconds: t.replicator.Speed(placement.ForDrain).Left(t.Left())}
}

// Left sums up what all drains have to move.
func (t *Drains) Left() (chunks, bytes uint64) {
	for _, d := range t.all {
		if d.Disk == 0 || t.all[placement.Part{Server: d.Server}] == nil {
			n, size := t.left(d)
			chunks, bytes = chunks+n, bytes+size
		}
	}
	return chunks, bytes
}

// left estimates what one drain has to move. A copy is deleted when it has been replaced, so the number of copies falls
// between two passes, too.
func (t *Drains) left(d *drain) (chunks, bytes uint64) {
	s := t.servers.byID[d.Server]
	if d.Ended != 0 {
		return 0, 0
	}
	if s == nil {
		return 0, d.Bytes
	}
	held := t.check.holdings.Count(d.part())
	if !s.ready() {
		return held, t.used(d.part())
	}
	chunks = held
	if d.seen != nil && d.seen.conn == s.conn && d.seen.scope == d.part() {
		chunks -= min(held, d.seen.spare)
	}
	return chunks, uint64(float64(t.used(d.part())) * float64(chunks) / float64(max(held, 1)))
}

func (t *Drains) describe(d *drain, all outlook) wire.DrainStatus {
	out := wire.DrainStatus{
		Server: d.Server.String(), Addr: t.address(d.Server), Disk: DiskID(d.Disk), Path: t.record(d.part()).Path,
		State: t.stateOf(d), By: d.By, Marked: d.Marked, Since: d.Since, Last: d.last, Total: d.Bytes,
	}
	if out.State != wire.DrainRunning {
		out.Ended = d.Ended
		return out
	}
	out.Chunks, out.Bytes = t.left(d)
	out.Total, out.Left = max(out.Total, out.Bytes), -1
	if out.Waits, out.Blocked = t.waits(d, all); out.Waits == "" && out.Chunks > 0 {
		out.Left = all.seconds
	}
	return out
}

// stateOf does not call a part removable on the word of the changelog alone: it may have come back with copies.
func (t *Drains) stateOf(d *drain) string {
	switch s := t.servers.byID[d.Server]; {
	case d.Ended == 0:
	case !s.connected(), t.record(d.part()).Condition >= inventory.Failed:
		return wire.DrainRemoved
	case s.ready() && t.check.holdings.Count(d.part()) == 0, t.check.empty(d):
		return wire.DrainRemovable
	}
	return wire.DrainRunning
}

// waits says what else than copying a drain waits for, and whether that takes the operator.
func (t *Drains) waits(d *drain, all outlook) (why string, blocked bool) {
	s, f := t.servers.byID[d.Server], d.seen
	switch {
	case !s.connected():
		return "the chunkserver is not connected (if it is gone for good: varve server forget)", false
	case !s.reported || !all.complete:
		return "chunkservers are still reporting their copies", false
	}
	switch err := t.lacking(d); {
	case err != nil:
		return err.Error(), true
	case d.scope().Disk != 0 && !s.conn.Features().Has(wire.DiskPlacement):
		return "the chunkserver is of an earlier version, which cannot empty one disk; upgrade it", true
	case d.obstacle != nil:
		return d.obstacle.Error(), true
	case f == nil || f.chunks > f.written+f.stuck:
		return "", false
	case f.stuck > 0:
		return fmt.Sprintf("%d chunks have no valid copy, and what is left of them lies there; 'varve missing' lists "+
			"their files: bring back what is away, or remove them", f.stuck), true
	case f.written > 0:
		return fmt.Sprintf("%d chunks are open for writing", f.written), false
	}
	return "the master makes sure that nothing is left", false
}

// address is that of a chunkserver of the changelog.
func (t *Drains) address(id chunk.Server) string {
	if s := t.servers.byID[id]; s != nil {
		return s.addr
	}
	all := t.host.State().Servers()
	if i := slices.IndexFunc(all, func(s state.ServerInfo) bool { return s.ID == id }); i >= 0 {
		return all[i].Addr
	}
	return id.String()
}

// title names a part in a message.
func (t *Drains) title(part placement.Part) string {
	if part.Disk == 0 {
		return "chunkserver " + t.address(part.Server)
	}
	return fmt.Sprintf("disk %s of chunkserver %s", t.record(part).Path, t.address(part.Server))
}

// record is a disk in the inventory; the zero Disk for a chunkserver.
func (t *Drains) record(part placement.Part) inventory.Disk {
	for _, k := range t.disks.table.Of(part.Server) {
		if k.ID == part.Disk && k.ID != 0 {
			return k
		}
	}
	return inventory.Disk{}
}

// reported is a disk that serves as its chunkserver has last described it; nil: there is none.
func (t *Drains) reported(part placement.Part) *wire.Disk {
	if s := t.servers.byID[part.Server]; s != nil {
		for i := range s.beat.Disks {
			if k := &s.beat.Disks[i]; k.ID == part.Disk && !k.Failed {
				return k
			}
		}
	}
	return nil
}

// used is the bytes on a part, as its chunkserver has last reported them.
func (t *Drains) used(part placement.Part) (bytes uint64) {
	if s := t.servers.byID[part.Server]; s != nil {
		for i := range s.beat.Disks {
			if k := &s.beat.Disks[i]; !k.Failed && (part.Disk == 0 || k.ID == part.Disk) {
				bytes += k.Used
			}
		}
	}
	return bytes
}

// DiskScan makes the scan that lists the chunks on a disk, without their paths. See listing.DiskScan.
func (t *Drains) DiskScan(args *wire.DiskFilesArgs) (func(uint64, func(chunk.ID, wire.DiskChunk) bool) uint64, error) {
	part, err := t.named(args.Server, args.Disk)
	if err == nil {
		err = t.listable(part)
	}
	if err != nil {
		return nil, err
	}
	several := len(t.disks.table.Of(part.Server)) > 1
	return func(at uint64, found func(chunk.ID, wire.DiskChunk) bool) uint64 {
		return t.check.holdings.From(at, []chunk.Server{part.Server}, func(k placement.Holding) bool {
			if part.Disk != 0 && k.Disk != 0 && k.Disk != part.Disk || args.Only && k.Others > 0 {
				return true
			}
			info, ok := t.host.State().Chunk(k.Chunk)
			return !ok || info.Reserved || found(k.Chunk, wire.DiskChunk{
				ID: k.Chunk.String(), Ino: uint64(info.Ino), Index: info.Index, Others: k.Others, Part: info.Part,
				Maybe: several && part.Disk != 0 && k.Disk == 0,
			})
		})
	}, nil
}

// listable returns an error if the master does not know what lies on a part: an empty list would mislead.
func (t *Drains) listable(part placement.Part) error {
	s := t.servers.byID[part.Server]
	switch {
	case s.connected() && !t.census.Complete():
		return status.Errorf(status.Again, "chunkservers are still reporting their copies; run the command again")
	case !s.ready() || t.record(part).Condition > inventory.Serving:
		return status.Errorf(status.Busy, "%s is away, and only its chunkserver knows what it has; 'varve missing' "+
			"lists the files that cannot be read without it", t.title(part))
	}
	return nil
}
