package mfscli

import (
	"cmp"

	"github.com/varvefs/varve/wire"
)

// MooseFS calls a disk that is drained "marked for removal", and counts it apart from the regular ones.

// diskSpace sums up disks.
type diskSpace struct{ chunks, used, total uint64 }

// removal is how mfscli divides a chunkserver.
type removal struct {
	regular, marked diskSpace
	state           string
}

func removalOf(s *wire.ServerStatus) removal {
	r := removal{state: "-"}
	for i := range s.Disks {
		d := &s.Disks[i]
		if d.Drain == "" || d.Drain == wire.DrainRemoved {
			continue
		}
		r.marked = diskSpace{r.marked.chunks + d.Chunks, r.marked.used + d.Used, r.marked.total + d.Total}
		if d.Drain == wire.DrainRunning {
			r.state = "NOT READY"
		} else if r.state == "-" {
			r.state = "READY"
		}
	}
	less := func(all, part uint64) uint64 { return all - min(all, part) }
	r.regular = diskSpace{less(s.Chunks, r.marked.chunks), less(s.Used, r.marked.used), less(s.Total, r.marked.total)}
	return r
}

// put adds the fields that begin with a prefix.
func (d diskSpace) put(o jsonObject, prefix string) {
	o[prefix+"chunks"], o[prefix+"used_percent"] = d.chunks, 100*float64(d.used)/float64(max(d.total, 1))
	o.size(prefix+"used", d.used)
	o.size(prefix+"total", d.total)
	o.size(prefix+"free", d.total-min(d.used, d.total))
}

// The words for a drain: those of MooseFS 3 in tables, and of MooseFS 4, which alone has it, in JSON.
var (
	removalWords = map[string]string{
		wire.DrainRunning: "marked for removal (not ready)", wire.DrainRemovable: "marked for removal (ready)",
	}
	removalWordsJSON = map[string]string{
		wire.DrainRunning: "removal not ready (in progress)", wire.DrainRemovable: "removal ready",
	}
)

// diskStatus is the word for the state of a disk. One that was drained and taken out is not damaged.
func diskStatus(d *wire.DiskStatus, words map[string]string) string {
	if d.Drain == wire.DrainRemoved {
		return words[wire.DrainRemovable]
	}
	return cmp.Or(diskStates[d.State], words[d.Drain], "ok")
}
