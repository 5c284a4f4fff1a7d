package chunks

import (
	"slices"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/master/internal/inventory"
	"github.com/varvefs/varve/master/internal/pipeline"
	"github.com/varvefs/varve/master/internal/wait"
	"github.com/varvefs/varve/master/placement"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// Decommission removes chunkservers and disks that will not come back, so that no request waits for them any longer.
type Decommission struct {
	*term
	servers  *Servers
	replicas *Replicas
	disks    *Disks
	recovery *Recovery
	drains   *Drains
}

// ForgetServer removes a chunkserver from the changelog. It refuses while the chunkserver is connected and, unless
// forced, while it may have the only copy of a chunk.
func (d *Decommission) ForgetServer(args *wire.ForgetArgs, done func(*wire.ForgetReply, error)) {
	s, err := d.servers.named(args.Server)
	if err == nil {
		err = d.stopped(s)
	}
	if err != nil {
		done(nil, err)
		return
	}
	d.countAtStake(placement.Part{Server: s.ID}, func(atStake uint64, err error) {
		if err == nil {
			err = d.stopped(s) // it may have come back meanwhile
		}
		if err == nil && atStake > 0 && !args.Force {
			err = status.Errorf(status.Busy, "%d chunks have no current copy on a server that is connected and may have one "+
				"on chunkserver %v (%s); start it again, or wait until all others are connected; with --force they are "+
				"given up until it comes back", atStake, s.ID, s.Addr)
		}
		if err != nil {
			done(nil, err)
			return
		}
		d.host.Log(&state.ServerForget{ID: s.ID}, func(res state.Result, err error) {
			if err = pipeline.Err(&res, err); err != nil {
				done(nil, err)
				return
			}
			d.drains.prune()
			d.serverForgotten(s)
			done(&wire.ForgetReply{ID: s.ID.String(), Addr: s.Addr, Lost: atStake}, nil)
		})
	})
}

// stopped returns an error if a chunkserver is connected.
func (d *Decommission) stopped(s state.ServerInfo) error {
	if d.servers.byID[s.ID].connected() {
		return status.Errorf(status.Busy, "chunkserver %v (%s) is connected; stop it first", s.ID, s.Addr)
	}
	return nil
}

// countAtStake counts the chunks that cannot be read now and that no other chunkserver is known to have, with
// their last synced writes. It scans all chunks, since placement's own count of missing ones lags behind the loss
// of a chunkserver. What was drained has none of them.
func (d *Decommission) countAtStake(part placement.Part, done func(n uint64, err error)) {
	id := part.Server
	if d.servers.drained[id] || d.drains.record(part).Drained {
		done(0, nil)
		return
	}
	plan, n := d.replicas.plan, uint64(0)
	safe := func(of chunk.ID) bool {
		return len(plan.Usable(of)) > 0 || slices.ContainsFunc(plan.Copies(of), func(k placement.CopyInfo) bool {
			return k.Server != id && (k.State == placement.Valid || k.State == placement.Unsure)
		})
	}
	d.replicas.scan(func(c state.ChunkInfo) {
		if c.Part || c.Reserved {
			return
		}
		atStake := !c.Bare && !safe(c.ID) || d.recovery.awaits(&c, id)
		if c.Coded {
			t, _ := d.stripes().Of(c.ID)
			atStake = atStake || len(slices.DeleteFunc(t.List(), safe)) > int(t.M)
		}
		if atStake {
			n++
		}
	}, func(err error) { done(n, err) })
}

// serverForgotten follows the entry that has removed a chunkserver.
func (d *Decommission) serverForgotten(s state.ServerInfo) {
	if back := d.servers.byID[s.ID]; back.connected() { // it has registered meanwhile
		d.host.Log(&state.ServerSeen{ID: s.ID, Addr: back.addr, Labels: back.reg.Labels}, nil)
		d.disks.table.NotLogged(s.ID)
		return
	}
	d.log.Warn("chunkserver forgotten", "server", s.ID, "addr", s.Addr)
	delete(d.servers.byID, s.ID)
	d.rollback.forget(s.ID)
	d.replicas.plan.Forget(s.ID)
	d.replicas.locator.update()
	d.disks.table.ForgetServer(s.ID)
	d.host.Waits().Wake(wait.For(wait.ServerBack))
	d.recovery.Retry()
}

// ForgetDisk gives up a disk that its chunkserver no longer serves. Unless forced, it refuses while the disk may have
// the only copy of a chunk.
func (d *Decommission) ForgetDisk(args *wire.ForgetDiskArgs, done func(*wire.ForgetDiskReply, error)) {
	s, err := d.servers.named(args.Server)
	var disk inventory.Disk
	if err == nil {
		disk, err = d.unserved(s, args.Disk)
	}
	if err != nil {
		done(nil, err)
		return
	}
	d.countAtStake(placement.Part{Server: s.ID, Disk: disk.ID}, func(atStake uint64, err error) {
		if err == nil {
			disk, err = d.unserved(s, args.Disk) // it may have come back meanwhile
		}
		if err == nil && atStake > 0 && !args.Force {
			err = status.Errorf(status.Busy, "%d chunks have no usable copy and may have one on disk %s of chunkserver %s "+
				"('varve missing' lists their files); bring the disk back, or give them up with --force",
				atStake, disk.Path, s.Addr)
		}
		if err != nil {
			done(nil, err)
			return
		}
		d.disks.forget(disk.Disk, func(err error) {
			if err != nil {
				done(nil, err)
				return
			}
			d.drains.prune()
			d.recovery.hurry()
			done(&wire.ForgetDiskReply{Disk: args.Disk, Path: disk.Path, Addr: s.Addr, Lost: atStake}, nil)
		})
	})
}

// unserved finds a disk that its chunkserver, which must be ready, does not serve.
func (d *Decommission) unserved(s state.ServerInfo, id string) (inventory.Disk, error) {
	list := d.disks.table.Of(s.ID)
	i := slices.IndexFunc(list, func(k inventory.Disk) bool { return k.ID != 0 && DiskID(k.ID) == id })
	if i < 0 {
		return inventory.Disk{}, status.Errorf(status.NotKnown, "disk %q of chunkserver %s", id, s.Addr)
	}
	disk := list[i]
	switch server := d.servers.byID[s.ID]; {
	case !server.connected():
		return disk, status.Errorf(status.Busy, "chunkserver %s is not connected; start it or, if it will never come back, "+
			"forget it with all its disks: 'varve server forget %v'", s.Addr, s.ID)
	case disk.Condition == inventory.Serving, disk.Condition == inventory.Opening:
		return disk, status.Errorf(status.Busy, "disk %s of chunkserver %s is in use; take it out of chunkd.dirs and "+
			"reload the chunkserver first", disk.Path, s.Addr)
	case !server.reported:
		return disk, status.Errorf(status.Again, "chunkserver %s is still reporting its copies", s.Addr)
	}
	return disk, nil
}
