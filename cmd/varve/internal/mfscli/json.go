package mfscli

import (
	"cmp"
	"fmt"
	"io"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/varvefs/varve/cmd/varve/internal/classes"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/json"
	"github.com/varvefs/varve/internal/units"
	"github.com/varvefs/varve/wire"
)

// The JSON of mfscli -j has the keys of MooseFS 4. What is not known is null.

type jsonObject map[string]any

// size puts a number of bytes, and the same for people.
func (o jsonObject) size(key string, n uint64) { o[key], o[key+"_human"] = n, units.Bytes(n) }

// noSize is size for what is not known.
func (o jsonObject) noSize(key string) { o[key], o[key+"_human"] = nil, "" }

// version puts the version of a program.
func (o jsonObject) version(v string) { o["version"], o["strver"], o["pro"] = v, v, false }

// whole makes a number of a text, where a script expects one.
func whole(text string) any {
	if n, err := strconv.ParseUint(text, 10, 64); err == nil {
		return n
	}
	return text
}

// info is the object that the parts of -SIN share.
func (o jsonObject) info() jsonObject {
	in, ok := o["info"].(jsonObject)
	if !ok {
		in = jsonObject{}
		o["info"] = in
	}
	return in
}

func (c *invocation) printJSON(out io.Writer, v *view) error {
	data, errs := jsonObject{}, []jsonObject{}
	var first error
	for i := range sections {
		s := &sections[i]
		k := slices.IndexFunc(c.asked, func(o *options) bool { return s.in(o.sections) })
		if k < 0 {
			continue
		}
		if err := s.json(v, c.asked[k], data); err != nil {
			errs = append(errs, jsonObject{"errors": []jsonObject{{"message": err.Error()}}})
			first = err
		}
	}
	now := time.Unix(0, v.st.Time)
	all := jsonObject{
		"version": v.leader().Version, "timestamp": now.Unix(), "shifted_timestamp": now.Unix(), "timestamp_str": now.Format(time.ANSIC), "dataset": data, "errors": errs,
	}
	if err := json.NewEncoder(out).Encode(all); err != nil {
		return err
	}
	return first
}

// saved says that nothing is known of when the metadata were saved: in Varve they always are.
func (o jsonObject) saved() {
	for _, key := range []string{"time", "duration", "status"} {
		o["last_metadata_save_"+key] = nil
	}
	o["last_metadata_save_time_str"], o["last_metadata_save_duration_human"], o["last_metadata_save_status_txt"] = "", "", ""
}

func (o jsonObject) busy(m *wire.MasterStatus) {
	o.size("memory_usage", m.MemBytes)
	o["cpu_usage_percent"], o["cpu_system_percent"], o["cpu_user_percent"] = 100*m.LoopBusy, 0.0, 100*m.LoopBusy
}

func (v *view) generalJSON(_ *options, out jsonObject) error {
	s, g := v.st, jsonObject{}
	g.version(v.leader().Version)
	g.busy(v.leader())
	g.saved()
	g.size("total_space", s.Space.Total)
	g.size("avail_space", s.Space.Free)
	g.size("free_space", s.Space.Free)
	var trash wire.TrashStatus
	if s.Trash != nil {
		trash = *s.Trash
	}
	g.size("trash_space", trash.Bytes)
	g.noSize("sustained_space")
	g["trash_files"], g["sustained_files"] = trash.Inodes, s.Inodes.Orphans
	g["filesystem_objects"], g["directories"], g["files"] = s.Inodes.Total, s.Inodes.Dirs, s.Inodes.Files
	coded, byDataParts, err := v.codedChunks()
	g["chunks"], g["copy_chunks"] = s.Chunks.Total, s.Chunks.Total-min(s.Chunks.Total, coded)
	g["ec8_chunks"], g["ec4_chunks"] = byDataParts[8], byDataParts[4]
	g["all_copies"], g["regular_copies"], g["full_chunk_copies"] = s.Chunks.Copies, s.Chunks.Copies, s.Chunks.Copies
	out.info()["general"] = g
	return err
}

func (v *view) mastersJSON(_ *options, out jsonObject) error {
	list := []jsonObject{}
	for _, m := range v.realMasters() {
		host, _ := addressParts(m.Addr)
		o := jsonObject{
			"ip": host, "state": v.stateOf(m), "localtime": v.st.Time / 1e9, "localtime_str": time.Unix(0, v.st.Time).Format(time.ANSIC),
			"metadata_version": m.Applied, "metadata_id": nil, "metadata_delay": nil, "exports_checksum": nil,
		}
		o.version(m.Version)
		o.busy(m)
		o.saved()
		list = append(list, o)
	}
	out.info()["masters"] = list
	return nil
}

func (v *view) memoryJSON(_ *options, out jsonObject) error {
	total := jsonObject{}
	total.size("used", v.leader().MemBytes)
	total.size("allocated", v.leader().MemBytes)
	out.info()["memory"] = jsonObject{"total": total}
	return nil
}

func (v *view) matrixJSON(_ *options, out jsonObject) error {
	c := classesOf(&v.st.Chunks)
	sums := jsonObject{
		"missing": c.missing, "endangered": c.endangered, "undergoal": c.under, "stable": c.stable, "overgoal": c.over, "pending_deletion": c.deleted, "ready_to_remove": c.gone,
	}
	cells := []jsonObject{}
	for goal, row := range v.st.Chunks.Matrix {
		for copies, n := range row {
			if n > 0 {
				cells = append(cells, jsonObject{"target": fmt.Sprint(goal), "current": fmt.Sprint(copies), "chunks": n})
			}
		}
	}
	out.info()["chunks"] = jsonObject{
		"summary": jsonObject{"allchunks": sums, "regularchunks": sums}, "allchunks": cells, "regularchunks": cells, "progress_status": 0, "progress_str": "counters are valid",
	}
	return nil
}

func (v *view) missingJSON(_ *options, out jsonObject) error {
	found, err := v.from.Missing(v.ctx)
	list := []jsonObject{}
	for i := range found {
		m := &found[i]
		kind := missingTypes[m.Why]
		list = append(list, jsonObject{"paths": m.Paths, "inode": m.Ino, "index": m.Index, "chunkid": m.ID, "type": kind.number, "type_txt": kind.text})
	}
	out.info()["missing"] = list
	return err
}

// hostname is the name of a host, if it is known, or its address.
func hostname(name, addr string) string {
	host, _ := addressParts(addr)
	return cmp.Or(name, host)
}

func (v *view) serversJSON(_ *options, out jsonObject) error {
	list := []jsonObject{}
	for i := range v.st.Servers {
		s := &v.st.Servers[i]
		host, port := addressParts(s.Addr)
		o := jsonObject{
			"connected": s.State == "up", "hostname": hostname(cmp.Or(s.Name, s.Host), s.Addr), "ip": host, "port": whole(port), "csid": s.ID, "errors": s.Errors, "gracetime": 0, "load": s.Queue, "queue": s.Queue,
			"labels": strings.FieldsFunc(s.Labels, func(r rune) bool { return r == ',' || r == ' ' }), "labels_str": s.Labels, "maintenance_mode": maintenanceText(s.Maintenance).shown,
			"maintenance_mode_timeout": nil,
		}
		if s.Until > 0 {
			o["maintenance_mode_timeout"] = max(0, (s.Until-v.st.Time)/1e9)
		}
		o.version(s.Version)
		r := removalOf(s)
		o["hdd_removal_stat"] = r.state
		r.regular.put(o, "hdd_regular_")
		r.marked.put(o, "hdd_removal_")
		list = append(list, o)
	}
	out["chunkservers"] = list
	return nil
}

func (v *view) metaloggersJSON(_ *options, out jsonObject) error {
	list := []jsonObject{}
	for i := range v.st.Masters {
		if m := &v.st.Masters[i]; m.Role == "metalogger" && !m.Down {
			host, _ := addressParts(m.Raft)
			o := jsonObject{"hostname": hostname(m.Name, m.Raft), "ip": host}
			o.version(m.Version)
			list = append(list, o)
		}
	}
	out["metaloggers"] = list
	return nil
}

func (v *view) disksJSON(_ *options, out jsonObject) error {
	list := []jsonObject{}
	for i := range v.st.Servers {
		s := &v.st.Servers[i]
		host, port := addressParts(s.Addr)
		for k := range s.Disks {
			d := &s.Disks[k]
			state := diskStatus(d, removalWordsJSON)
			o := jsonObject{
				"hostname": hostname(cmp.Or(s.Name, s.Host), s.Addr), "ip": host, "port": whole(port), "path": d.Path, "ip_path": net.JoinHostPort(host, port) + ":" + d.Path,
				"hostname_path": hostname(cmp.Or(s.Name, s.Host), s.Addr) + ":" + port + ":" + d.Path, "chunks": d.Chunks, "status": []string{state}, "status_str": state,
				"last_error_time": d.LastError / 1e9, "last_error_time_str": "no errors", "used_percent": 100 * float64(d.Used) / float64(max(d.Total, 1)),
			}
			if d.LastError > 0 {
				o["last_error_time_str"] = time.Unix(0, d.LastError).Format("2006-01-02 15:04")
			}
			o.size("used", d.Used)
			o.size("total", d.Total)
			for n, w := range spansOf(d) {
				f := figuresOfDisk(&w)
				o["stats_"+[]string{"min", "hour", "day"}[n]] = jsonObject{
					"rbw": f.readRate, "wbw": f.writeRate, "read_avg_usec": f.read, "write_avg_usec": f.write, "fsync_avg_usec": f.sync,
					"read_max_usec": f.readMost, "write_max_usec": f.writeMost, "fsync_max_usec": f.syncMax,
					"read_ops": w.Reads, "write_ops": w.Writes, "fsync_ops": w.Syncs, "read_bytes": w.ReadBytes, "write_bytes": w.WriteBytes,
				}
			}
			list = append(list, o)
		}
	}
	out["disks"] = list
	return nil
}

func (v *view) mountsJSON(_ *options, out jsonObject) error {
	lines, err := v.exportLines()
	if err != nil {
		return err
	}
	list := []jsonObject{}
	for i := range v.st.Mounts {
		m := &v.st.Mounts[i]
		host, _ := addressParts(m.Addr)
		up := m.State == "connected"
		o := jsonObject{
			"connected": up, "temporary": false, "session_id": whole(m.Session), "session_id_str": m.Session, "hostname": hostname(m.Host, m.Addr), "ip": host,
			"mount_point": m.Mount, "open_files": m.Open, "number_of_sockets": 0, "seconds_to_expire": nil,
		}
		if up {
			o["number_of_sockets"] = 1
		}
		o.version(m.Version)
		o.rules(cmp.Or(m.Path, "/"), m.ReadOnly, lineOf(lines, m))
		list = append(list, o)
	}
	out["mounts"] = list
	return nil
}

// used names the mount that uses something.
func (v *view) used(session string) jsonObject {
	host, m := v.mountOf(session)
	return jsonObject{"session_id": whole(session), "hostname": cmp.Or(m.Host, host), "ip": host, "mount_point": m.Mount}
}

func (v *view) operationsJSON(_ *options, out jsonObject) error {
	found, err := v.from.Operations(v.ctx)
	if err != nil {
		return err
	}
	list := []jsonObject{}
	for i := range found.Mounts {
		m := &found.Mounts[i]
		o := v.used(m.Session)
		for key, counts := range map[string][]uint64{"stats_current_hour": m.This, "stats_last_hour": m.Last} {
			stats := jsonObject{}
			for k, n := range countsOf(found.Names, counts) {
				stats[append(operationNames[:len(operationNames):len(operationNames)], "total")[k]] = n
			}
			o[key] = stats
		}
		list = append(list, o)
	}
	out["operations"] = list
	return nil
}

func (v *view) openFilesJSON(o *options, out jsonObject) error {
	found, err := v.from.OpenFiles(v.ctx, sessionText(o.id))
	list := []jsonObject{}
	for i := range found {
		f := v.used(found[i].Session)
		f["inode"], f["paths"] = found[i].Ino, openPaths(&found[i])
		list = append(list, f)
	}
	out["openfiles"] = list
	return err
}

func (v *view) locksJSON(o *options, out jsonObject) error {
	found, err := v.heldLocks(o.id)
	list := []jsonObject{}
	for i := range found {
		k := &found[i]
		f, l := lockText(k), v.used(k.Session)
		l["inode"], l["owner"], l["pid"], l["start"], l["end"] = k.Ino, k.Owner, k.Pid, k.Start, k.End
		l["lock_type"], l["lock_type_str"], l["pid_str"], l["start_str"], l["end_str"] = f.access4, f.access, f.pid, f.start, f.end
		list = append(list, l)
	}
	out["locks"] = list
	return err
}

func (v *view) classesJSON(_ *options, out jsonObject) error {
	list := []jsonObject{}
	known, err := v.storageClasses()
	for _, c := range known {
		modes := jsonObject{}
		for mode, s := range map[string]wire.ClassState{
			"create": c.in(wire.StateWrite), "keep": c.in(), "arch": c.in(wire.StateArchive),
			"trash": c.in(wire.StateTrash, wire.StateArchive),
		} {
			under, exact := c.under, c.exact
			if mode != "keep" {
				under, exact = 0, 0
			}
			modes[mode] = jsonObject{
				"labels_str": labelsOf(s, ","), "can_be_fulfilled_str": classes.UpperYesOrNo(s.Can), "full_copies": s.Copies,
				"chunks_undergoal_copy": under, "chunks_exactgoal_copy": exact, "chunks_overgoal_copy": 0, "chunks_undergoal_ec": 0, "chunks_exactgoal_ec": 0, "chunks_overgoal_ec": 0,
			}
		}
		list = append(list, jsonObject{
			"sclassid": c.Number, "sclassname": c.Name, "sclassdesc": fmt.Sprintf("%d copies", c.in().Copies),
			"admin_only": c.AdminOnly, "files": c.Files, "dirs": c.Dirs, "storage_modes": modes,
		})
	}
	out["storage_classes"] = list
	return err
}

func (v *view) quotasJSON(_ *options, out jsonObject) error {
	found, err := v.dirQuotas()
	list := []jsonObject{}
	for i := range found {
		q := &found[i]
		exceeded, left := quotaTimes(q, v.st.Time)
		o := jsonObject{"path": q.Path, "exceeded": exceeded, "grace_period_default": q.Grace == 0, "grace_period": q.Grace, "time_to_expire": nil}
		if q.Grace == 0 {
			o["grace_period"] = wire.DefaultGrace
		}
		if left >= 0 {
			o["time_to_expire"] = left
		}
		for kind, limits := range map[string]map[string]uint64{"soft_quota_": q.Soft, "hard_quota_": q.Hard, "current_quota_": q.Used} {
			for k, what := range inode.UsageNames {
				switch n, is := limits[what]; {
				case k == 0 && is:
					o[kind+what] = n
				case k == 0:
					o[kind+what] = nil
				case is:
					o.size(kind+what, n)
				default:
					o[kind+what], o[kind+what+"_human"] = nil, nil
				}
			}
		}
		list = append(list, o)
	}
	out["quotas"] = list
	return err
}
