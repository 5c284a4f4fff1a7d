package mfscli

import (
	"cmp"
	"time"

	"github.com/varvefs/varve/wire"
)

// What mfscli shows of chunkservers, metaloggers and disks: -SCS, -SMB, -SHD.

func maintenanceText(on bool) cell {
	if on {
		return cell{"maintenance_on", "on"}
	}
	return cell{"maintenance_off", "off"}
}

// hostCell begins with the IP address of a chunkserver, which a terminal shows as the name of its host.
func (v *view) hostCell(s *wire.ServerStatus, ip, rest string) cell {
	c := cells(ip + rest)[0]
	if s.Name != "" && !v.numeric {
		c.shown = s.Name + rest
	}
	return c
}

func (v *view) servers(*options) ([]table, error) {
	up := table{
		title: "chunk servers",
		heads: []string{"ip", "port", "id", "labels", "version", "load", "maintenance", "chunks", "used", "total", "removal", "removal chunks", "removal used", "removal total"},
		keys: map[int]sortKey{
			1: byColumn(0), 2: byColumn(0), 3: byColumn(1), 4: byColumn(2), 5: byColumn(4), 6: byColumn(5), 10: byColumn(7), 11: byColumn(8), 12: byColumn(9), 13: {8, 9},
			20: byColumn(11), 21: byColumn(12), 22: byColumn(13), 23: {12, 13},
		},
	}
	down := table{title: "Disconnected chunk servers", heads: []string{"ip", "port", "id", "maintenance"}, keys: map[int]sortKey{3: byColumn(1), 4: byColumn(2)}}
	for i := range v.st.Servers {
		s := &v.st.Servers[i]
		host, port := addressParts(s.Addr)
		if s.State != "up" {
			down.add(v.hostCell(s, host, ""), port, s.ID, maintenanceText(s.Maintenance))
			continue
		}
		r := removalOf(s)
		up.add(v.hostCell(s, host, ""), port, s.ID, cmp.Or(s.Labels, "-"), cmp.Or(s.Version, "-"), s.Queue, maintenanceText(s.Maintenance),
			r.regular.chunks, sizeCell(r.regular.used), sizeCell(r.regular.total),
			r.state, r.marked.chunks, sizeCell(r.marked.used), sizeCell(r.marked.total))
	}
	if len(down.rows) == 0 {
		return []table{up}, nil
	}
	return []table{up, down}, nil
}

func (v *view) metaloggers(*options) ([]table, error) {
	t := table{title: "metadata backup loggers", heads: []string{"ip", "version"}, keys: map[int]sortKey{3: byColumn(1)}}
	for i := range v.st.Masters {
		if m := &v.st.Masters[i]; m.Role == "metalogger" && !m.Down {
			host, _ := addressParts(m.Raft)
			t.add(host, cmp.Or(m.Version, "-"))
		}
	}
	return []table{t}, nil
}

// diskStates are the words of MooseFS for what it has, too.
var diskStates = map[string]string{"failed": "damaged", wire.DiskMissing: "damaged", wire.DiskOffline: "offline", wire.DiskOpening: "scanning"}

// diskFigures are those of a disk in one of the times that -m names.
type diskFigures struct {
	readRate, writeRate          uint64 // bytes in a second of work
	read, write, sync            uint64 // microseconds that one took
	readMost, writeMost, syncMax uint64 // that the longest took
}

func figuresOfDisk(w *wire.DiskWork) (f diskFigures) {
	rate := func(bytes uint64, seconds float64) uint64 {
		if seconds <= 0 {
			return 0
		}
		return uint64(float64(bytes) / seconds)
	}
	each := func(seconds float64, n uint64) uint64 { return uint64(1e6 * seconds / float64(max(n, 1))) }
	return diskFigures{
		readRate: rate(w.ReadBytes, w.ReadSeconds), writeRate: rate(w.WriteBytes, w.WriteSeconds+w.SyncSeconds),
		read: each(w.ReadSeconds, w.Reads), write: each(w.WriteSeconds, w.Writes), sync: each(w.SyncSeconds, w.Syncs),
		readMost: uint64(1e6 * w.ReadLongest), writeMost: uint64(1e6 * w.WriteLongest), syncMax: uint64(1e6 * w.SyncLongest),
	}
}

// spansOf gives what a disk did in the last minute, hour and day.
func spansOf(d *wire.DiskStatus) [3]wire.DiskWork {
	if d.Load == nil {
		return [3]wire.DiskWork{}
	}
	return [3]wire.DiskWork{d.Load.Minute, d.Load.Hour, d.Load.Day}
}

func micros(n uint64) cell { return cell{sizeCell(n).plain, time.Duration(n * 1000).String()} }

func (v *view) disks(o *options) ([]table, error) {
	t := table{
		title: "disks",
		heads: []string{"IP path", "chunks", "last error", "status", "read/s", "write/s", "read time", "write time", "fsync time", "reads", "writes", "fsyncs", "used", "total"},
		keys: map[int]sortKey{
			1: byColumn(0), 2: byColumn(1), 3: byColumn(2), 4: byColumn(3), 5: byColumn(4), 6: byColumn(5), 7: byColumn(6), 8: byColumn(7), 9: byColumn(8), 10: byColumn(9),
			11: byColumn(10), 12: byColumn(11), 20: byColumn(12), 21: byColumn(13), 22: {12, 13},
		},
	}
	for i := range v.st.Servers {
		s := &v.st.Servers[i]
		if s.State != "up" {
			continue
		}
		host, port := addressParts(s.Addr)
		for k := range s.Disks {
			d := &s.Disks[k]
			w := spansOf(d)[min(o.mode/2, 2)]
			f := figuresOfDisk(&w)
			read, write, sync := f.readMost, f.writeMost, f.syncMax
			if o.mode%2 == 1 {
				read, write, sync = f.read, f.write, f.sync
			}
			failed := "no errors"
			if d.LastError > 0 {
				failed = time.Unix(0, d.LastError).Format("2006-01-02 15:04")
			}
			t.add(v.hostCell(s, host, ":"+port+":"+d.Path), d.Chunks, failed, diskStatus(d, removalWords),
				sizeCell(f.readRate), sizeCell(f.writeRate), micros(read), micros(write), micros(sync), w.Reads, w.Writes, w.Syncs, sizeCell(d.Used), sizeCell(d.Total))
		}
	}
	return []table{t}, nil
}
