package mfscli

import (
	"cmp"
	"fmt"
	"net"
	"time"

	"github.com/varvefs/varve/wire"
)

// What mfscli shows of masters and of the whole cluster: -SIN and its parts.

// addressParts splits HOST:PORT; without a port it is 0.
func addressParts(addr string) (host, port string) {
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return cmp.Or(addr, "-"), "0"
	}
	return host, port
}

// leader is the master that leads, or else the one that was asked.
func (v *view) leader() *wire.MasterStatus {
	for i := range v.st.Masters {
		if v.st.Masters[i].Role == "leader" {
			return &v.st.Masters[i]
		}
	}
	if len(v.st.Masters) > 0 {
		return &v.st.Masters[0]
	}
	return &wire.MasterStatus{}
}

// realMasters are those that are no metaloggers.
func (v *view) realMasters() (list []*wire.MasterStatus) {
	for i := range v.st.Masters {
		if m := &v.st.Masters[i]; m.Role != "metalogger" {
			list = append(list, m)
		}
	}
	return list
}

// stateOf is a master's state in words of MooseFS, where one that is alone has none.
func (v *view) stateOf(m *wire.MasterStatus) string {
	switch {
	case m.Down:
		return "DEAD"
	case len(v.realMasters()) == 1:
		return "-"
	case m.Role == "leader":
		return "LEADER"
	}
	return "FOLLOWER"
}

func (v *view) masters(*options) ([]table, error) {
	t := table{
		title: "metadata servers",
		heads: []string{"ip", "version", "state", "local time", "metadata version", "metadata delay", "RAM used", "CPU used", "last meta save", "last save duration", "last save status", "exports checksum"},
		keys: map[int]sortKey{
			1: byColumn(0), 2: byColumn(1), 3: byColumn(2), 4: byColumn(3), 5: byColumn(4), 6: byColumn(5), 7: byColumn(6), 8: byColumn(7), 9: byColumn(8),
			10: byColumn(9), 11: byColumn(10), 12: byColumn(11),
		},
	}
	for _, m := range v.realMasters() {
		host, _ := addressParts(m.Addr)
		clock := cell{fmt.Sprintf("%.6f", float64(v.st.Time)/1e9), time.Unix(0, v.st.Time).Format(time.ANSIC)}
		cpu := cell{
			fmt.Sprintf("all:%.7f%% sys:%.7f%% user:%.7f%%", 100*m.LoopBusy, 0.0, 100*m.LoopBusy),
			fmt.Sprintf("all:%.2f%% sys:%.2f%% user:%.2f%%", 100*m.LoopBusy, 0.0, 100*m.LoopBusy),
		}
		t.add(host, cmp.Or(m.Version, "-"), v.stateOf(m), clock, m.Applied, "not available", sizeCell(m.MemBytes), cpu, "-", "-", "-", "-")
	}
	return []table{t}, nil
}

func (v *view) general(*options) ([]table, error) {
	m, s := v.leader(), v.st
	t := table{title: "master info", heads: []string{"", ""}}
	var trash wire.TrashStatus
	if s.Trash != nil {
		trash = *s.Trash
	}
	t.add("master version", cmp.Or(m.Version, "-"))
	t.add("RAM used", sizeCell(m.MemBytes))
	t.add("CPU used (system)", cell{"0.000000000", "0.00%"})
	t.add("CPU used (user)", cell{fmt.Sprintf("%.9f", m.LoopBusy), fmt.Sprintf("%.2f%%", 100*m.LoopBusy)})
	t.add("total space", sizeCell(s.Space.Total))
	t.add("avail space", sizeCell(s.Space.Free))
	t.add("free space", sizeCell(s.Space.Free))
	t.add("trash space", sizeCell(trash.Bytes))
	t.add("trash files", trash.Inodes)
	t.add("sustained space", cell{"0", "-"})
	t.add("sustained files", s.Inodes.Orphans)
	t.add("all fs objects", s.Inodes.Total)
	t.add("directories", s.Inodes.Dirs)
	t.add("files", s.Inodes.Files)
	t.add("chunks", s.Chunks.Total)
	t.add("all chunk copies", s.Chunks.Copies)
	t.add("regular chunk copies", s.Chunks.Copies)
	t.add("last successful store", "-")
	t.add("last save duration", "-")
	t.add("last save status", "-")
	return []table{t}, nil
}

// memoryParts are what MooseFS lists the memory of. Varve knows only the sum.
var memoryParts = []string{
	"chunk hash", "chunks", "cs lists", "edge hash", "edges", "node hash", "nodes", "deleted nodes", "chunk tabs", "symlinks", "quota",
}

func (v *view) memory(*options) ([]table, error) {
	t := table{title: "memory usage detailed info", heads: []string{"object name", "memory used", "memory allocated"}}
	for _, name := range memoryParts {
		t.add(name, 0, 0)
	}
	return []table{t}, nil
}

// chunkClasses counts chunks as MooseFS does, by goal and valid copies.
type chunkClasses struct{ missing, endangered, under, stable, over, deleted, gone uint64 }

// classesOf counts stripes among them, which the matrix leaves out.
func classesOf(k *wire.ChunkStatus) (c chunkClasses) {
	if t := k.Stripes; t != nil {
		c.missing, c.endangered, c.under = t.Lost, t.Endangered, t.Degraded-t.Endangered
		c.stable = t.Stripes - t.Lost - t.Degraded
	}
	for goal, row := range k.Matrix {
		for copies, n := range row {
			switch {
			case goal == 0 && copies == 0:
				c.gone += n
			case goal == 0:
				c.deleted += n
			case copies == 0:
				c.missing += n
			case copies == 1 && goal > 1:
				c.endangered += n
			case copies < goal:
				c.under += n
			case copies == goal:
				c.stable += n
			default:
				c.over += n
			}
		}
	}
	return c
}

func (v *view) matrix(o *options) ([]table, error) {
	title := "all chunks matrix"
	if o.mode == 1 {
		title = "regular chunks matrix"
	}
	t := table{title: title, heads: []string{"", "goal", "copies", "chunks"}}
	for goal, row := range v.st.Chunks.Matrix {
		for copies, n := range row {
			if n > 0 {
				t.add("goal/copies/chunks:", goal, copies, n)
			}
		}
	}
	c := classesOf(&v.st.Chunks)
	t.add("chunkclass missing:", c.missing)
	t.add("chunkclass endangered:", c.endangered)
	t.add("chunkclass undergoal:", c.under)
	t.add("chunkclass stable:", c.stable)
	t.add("chunkclass overgoal:", c.over)
	t.add("chunkclass pending deletion:", c.deleted)
	t.add("chunkclass to be removed:", c.gone)
	return []table{t}, nil
}

// loops has nothing to show: Varve looks at a chunk when something happens to it, not in a loop over all.
func (v *view) loops(*options) ([]table, error) {
	return []table{{lines: []string{"chunk loop\tno data", "check loop: no data"}}}, nil
}

// missingTypes are the words of MooseFS for wire.MissingChunk.Why, and its numbers.
var missingTypes = map[string]struct {
	number int
	text   string
}{
	"no-copy": {0, "NO COPY"}, "damaged": {1, "INVALID COPIES"}, "wrong-version": {2, "WRONG VERSIONS"},
	wire.WhyNewer:    {2, "WRONG VERSIONS"},
	wire.WhyFewParts: {3, "PARTIAL EC"},
}

func (v *view) missing(*options) ([]table, error) {
	list, err := v.from.Missing(v.ctx)
	t := table{
		title: "missing files", heads: []string{"path", "inode", "index", "chunk id", "type of missing chunk"},
		keys: map[int]sortKey{1: byColumn(0), 2: byColumn(1), 3: byColumn(2), 4: byColumn(3), 5: byColumn(4)},
	}
	for i := range list {
		m := &list[i]
		paths := m.Paths
		if len(paths) == 0 {
			paths = []string{" * unknown path * (deleted file)"}
		}
		for _, path := range paths {
			t.add(path, m.Ino, m.Index, m.ID, missingTypes[m.Why].text)
		}
	}
	return []table{t}, err
}
