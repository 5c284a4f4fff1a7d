package chunks

import (
	"slices"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/internal/data/class"
	"github.com/varvefs/varve/master/internal/inventory"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// kinds are the labels of which a chunkserver gives each disk one.
var kinds = class.LabelsOf(class.HDD + "," + class.SSD)

// diskLabels are the labels of a disk that are in force. Those of a command replace the reported ones, but for the kind
// of the disk if the command names none.
func (t *term) diskLabels(server chunk.Server, d *wire.Disk) (labels string, from source) {
	key := state.TopologyKey{Server: server, Disk: d.ID, Kind: state.LabelsByCommand}
	text := state.TopologyOf(t.host.State()).Text(key)
	if text == "" || d.ID == 0 {
		return d.Labels, fromSetting
	}
	given, reported := class.LabelsOf(text), class.LabelsOf(d.Labels)
	if given.Without(kinds) == given {
		given = given.Union(reported.Without(reported.Without(kinds)))
	}
	return given.String(), fromCommand
}

// labelledDisk finds the disk to which a command gives labels.
func (t *Topology) labelledDisk(s state.ServerInfo, id string, labels class.Labels) (inventory.Disk, error) {
	list := t.disks.table.Of(s.ID)
	i := slices.IndexFunc(list, func(d inventory.Disk) bool { return DiskID(d.ID) == id })
	switch server := t.servers.byID[s.ID]; {
	case i < 0:
		return inventory.Disk{}, status.Errorf(status.NotKnown, "disk %q of chunkserver %s", id, s.Addr)
	case labels.Has(class.HDD) && labels.Has(class.SSD):
		return list[i], status.Errorf(status.Invalid, "a disk is hdd or ssd, not both")
	case server.connected() && !server.knowsDisks():
		return list[i], status.Errorf(status.Unsupported, "chunkserver %s is of an earlier version, which does not "+
			"place copies by disk; install this version there, or label the whole chunkserver", s.Addr)
	}
	return list[i], nil
}

// diskRelabelled has placement and the chunkserver follow a command, and returns what is in force.
func (t *Topology) diskRelabelled(id chunk.Server, disk uint64) (labels string, from source) {
	d, s := wire.Disk{ID: disk}, t.servers.byID[id]
	if s.connected() {
		t.disks.inform(s)
		t.disks.checkDrains(s)
		if i := slices.IndexFunc(s.beat.Disks, func(d wire.Disk) bool { return d.ID == disk }); i >= 0 {
			d = s.beat.Disks[i]
		}
	}
	return t.diskLabels(id, &d)
}
