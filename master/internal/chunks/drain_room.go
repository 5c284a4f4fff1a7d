package chunks

import (
	"fmt"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/data/class"
	"github.com/varvefs/varve/internal/units"
	"github.com/varvefs/varve/master/internal/inventory"
	"github.com/varvefs/varve/master/placement"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// admissible returns an error if the drain of a part must not begin. With force it may though it could not end.
func (t *Drains) admissible(part placement.Part, force bool) error {
	s, name := t.servers.byID[part.Server], t.title(part)
	switch {
	case !s.connected():
		return status.Errorf(status.Busy, "chunkserver %s is not connected; start it or, if it will never come back, "+
			"forget it: 'varve server forget %v'", t.address(part.Server), part.Server)
	case !t.census.Complete():
		return status.Errorf(status.Again, "chunkservers are still reporting their copies; run the command again")
	case part.Disk == 0:
	case !s.conn.Features().Has(wire.DiskPlacement):
		return status.Errorf(status.Unsupported, "chunkserver %s is of an earlier version, which cannot empty one disk; "+
			"upgrade it, or drain all of it: 'varve server drain %v'", s.addr, s.id)
	case t.record(part).Condition != inventory.Serving:
		return status.Errorf(status.Busy, "%s does not serve, so nothing can be read from it; bring it back or, if it "+
			"is lost, forget it: 'varve disk forget %s'", name, DiskID(part.Disk))
	}
	if err := t.obstacle(part); err != nil && !force {
		return status.Errorf(status.Busy, "%s cannot be drained: %v. With --force the drain begins all the same, and "+
			"waits for that", name, err)
	}
	return nil
}

// obstacle says why the rest of the cluster cannot take what a part has, beside that of the other drains; nil: it can.
// It compares sums, so that a drain may still come to wait for room where the rules of a class allow only some of it.
func (t *Drains) obstacle(part placement.Part) error {
	layout, stripes, stays := t.replicas.plan.Layout(), t.replicas.plan.Stripes(), false
	for _, c := range t.classesInUse() {
		rule := c.Rule()
		if rule.Mode() != class.Strict && layout.Check(rule, c.Copies()) != nil {
			rule = nil // it is not met as it is, and its copies go anywhere
		}
		err := layout.Check(rule, c.Copies(), part)
		if err == nil && stripes.Check(rule) == nil {
			err = stripes.Check(rule, part)
		}
		if err != nil {
			return fmt.Errorf("class %s could not be met without it%s: %w; add a chunkserver, or give the files "+
				"another class", c.name, t.others(part), err)
		}
		if whole := (placement.Part{Server: part.Server}); part.Disk != 0 && !stays {
			stays = layout.Check(rule, c.Copies(), whole) != nil ||
				stripes.Check(rule) == nil && stripes.Check(rule, whole) != nil
		}
	}
	var need, room uint64
	for _, s := range t.servers.byID {
		if !s.connected() || stays && s.id != part.Server {
			continue
		}
		whole := placement.Part{Server: s.id}
		for i := range s.beat.Disks {
			k := &s.beat.Disks[i]
			switch disk := (placement.Part{Server: s.id, Disk: k.ID}); {
			case k.Failed:
			case part == whole || part == disk || t.running(whole) || t.running(disk):
				need += k.Used
			case t.all[whole] == nil && t.all[disk] == nil:
				room += k.Free - min(k.Free, k.Total/wire.NearlyFull)
			}
		}
	}
	switch {
	case need <= room:
		return nil
	case stays:
		return fmt.Errorf("%s have to move%s, and to this chunkserver's other disks, since a class cannot be met "+
			"without it; they have room for %s; add a disk there or a chunkserver, or remove files",
			units.Bytes(need), t.others(part), units.Bytes(room))
	}
	return fmt.Errorf("%s have to move%s, and the other disks have room for %s; add a disk or a chunkserver, or remove "+
		"files ('varve trash purge' frees what is in the trash)", units.Bytes(need), t.others(part), units.Bytes(room))
}

// demand is what a class asks for in one of its states.
type demand struct {
	class.Class
	name string
}

// classesInUse lists what the classes of all files and directories ask for, or may come to.
func (t *Drains) classesInUse() (list []demand) {
	st := t.host.State()
	classes := state.ClassesOf(st)
	living, trashed := classes.Below(inode.Root), classes.Below(st.TrashTop())
	for _, c := range classes.All() {
		lives := living[c.Number].Inodes > 0 || classes.Of(inode.Root) == c
		for in := range class.State(class.States) {
			if !(lives && c.Defines(in) || in == class.Trash && trashed[c.Number].Chunks > 0) {
				continue
			}
			d := demand{c.Policy(in), c.Name}
			if in != class.Keep && c.Defines(in) {
				d.name += fmt.Sprintf(" (state %v)", in)
			}
			list = append(list, d)
		}
	}
	return list
}

func (t *Drains) running(part placement.Part) bool {
	return t.all[part] != nil && t.all[part].Ended == 0
}

// others mentions the drains beside that of a part.
func (t *Drains) others(part placement.Part) string {
	n := len(t.all)
	if t.all[part] != nil {
		n--
	}
	if n == 0 {
		return ""
	}
	return fmt.Sprintf(" (other drains counted: %d)", n)
}

// lacking returns an error if a disk that a drain is about is away: it may have the only copy of a chunk.
func (t *Drains) lacking(d *drain) error {
	for _, k := range t.disks.table.Of(d.Server) {
		if k.Away() && (d.Disk == 0 || d.Disk == k.ID) {
			remedy := "take it out of chunkd.dirs and reload the chunkserver"
			if k.ID != 0 {
				remedy = fmt.Sprintf("forget it: 'varve disk forget %s'", DiskID(k.ID))
			}
			return fmt.Errorf("disk %s does not serve, and may have copies; bring it back or, if it is lost, %s",
				k.Path, remedy)
		}
	}
	return nil
}
