package receive

import (
	"testing"

	"github.com/varvefs/varve/client"
	"github.com/varvefs/varve/codec"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/data/delta"
	"github.com/varvefs/varve/internal/json"
	"github.com/varvefs/varve/test/rig"
	"github.com/varvefs/varve/wire"
)

// Timing decides where a batch of records ends. That must not decide whether a delta fits into a full quota.
func TestFullQuotaWithAnyBatches(t *testing.T) {
	remove1, remove2 := delta.Record{Op: delta.Remove, Name: "1"}, delta.Record{Op: delta.Remove, Name: "2"}
	make3, make4 := delta.Record{Op: delta.Make, ID: 3, Name: "3", Kind: inode.File}, delta.Record{Op: delta.Make, ID: 4, Name: "4", Kind: inode.File}
	link := delta.Record{Op: delta.Link, ID: 4, Name: "link"}
	for name, c := range map[string]struct {
		above   bool
		records []delta.Record
	}{
		"removals first":   {false, []delta.Record{remove1, remove2, make3, make4}},
		"a removal last":   {false, []delta.Record{remove1, make3, make4, link, remove2}},
		"above the mirror": {true, []delta.Record{remove1, make3, remove2, make4}},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSite(t, rig.Options{Servers: 1})
			s.ok(s.play(begin(header(0, 1)).file(delta.Make, 1, "one").file(delta.Make, 2, "two").end()))
			dir, most := s.other.Ino, uint64(2)
			if c.above {
				dir, most = inode.Root, 3
			}
			args, _ := json.Marshal(wire.QuotaArgs{Ino: uint64(dir), Of: "dir", Hard: map[string]*uint64{inode.UsageNames[inode.UsedInodes]: &most}})
			_, err := s.other.Client.Ask(bg, dir, wire.AskSetQuota, args)
			s.ok(err)
			for cut := range c.records {
				step := &wire.MirrorStepArgs{Goal: wire.MirrorBegin, Header: header(1, 2)}
				_, err := s.attempt(bg, step)
				s.ok(err)
				s.sendBatch(step.Attempt, c.records[:cut])
				s.sendBatch(step.Attempt, c.records[cut:])
				s.ok(s.Abort(bg))
			}
		})
	}
}

func (s *site) sendBatch(attempt uint64, records []delta.Record) {
	for len(records) > 0 {
		req := &wire.Receive{Root: s.dir.Ino, Attempt: attempt}
		for i := range records {
			req.Records = codec.Append(req.Records, &records[i])
		}
		applied, err := client.Receive(bg, s.dir.Client, req)
		s.ok(err)
		records = records[len(applied):]
	}
}
