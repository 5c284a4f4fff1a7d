package chunks

import (
	"maps"
	"testing"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/data/class"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/wire"
)

// missing lists why files cannot be read.
func (c *cluster) missing() map[inode.Ino]string {
	why := map[inode.Ino]string{}
	for at, first := uint64(0), true; first || at != 0; first = false {
		at = c.Census.MissingFrom(at, func(_ chunk.ID, k wire.MissingChunk) bool {
			why[inode.Ino(k.Ino)] += k.Why
			return false
		})
	}
	return why
}

func TestCensusOfStripes(t *testing.T) {
	c := codingCluster(t, 6, "", "ec(4,2)")
	bare, overlaid := c.coded(), c.coded()
	overlay := c.overwrite(overlaid, 1)
	want := func(under, missing uint64, ofClass ClassCount, why map[inode.Ino]string) {
		t.Helper()
		k, got := c.Census.Chunks(), c.ClassCensus.Of(state.FirstNamedClass)
		if k.Total != 2 || k.Stripes.Chunks != 2 || k.Stripes.Parts != 12 || k.UnderGoal != under || k.Missing != missing {
			t.Errorf("%+v with %+v", k, k.Stripes)
		}
		if ofClass.Chunks, ofClass.Coded = 2, 2; got != ofClass || !maps.Equal(c.missing(), why) {
			t.Errorf("the class has %+v, and missing are %v", got, c.missing())
		}
	}
	want(0, 0, ClassCount{}, nil)
	parts := c.first(bare).Stripe.Parts
	c.lose(parts[0].Loc())
	c.lose(parts[5].Loc())
	want(1, 0, ClassCount{Under: 1}, nil)
	if repair := c.Moves()[0]; repair.Chunks != 1 || repair.Bytes != 2*fileSize/4 || c.Census.Counts().Endangered != 1 {
		t.Errorf("%+v, %+v", repair, c.Census.Counts())
	}
	c.lose(parts[2].Loc())
	want(0, 1, ClassCount{Missing: 1}, map[inode.Ino]string{bare: wire.WhyFewParts})
	c.lose(overlay)
	want(0, 2, ClassCount{Missing: 2}, map[inode.Ino]string{bare: wire.WhyFewParts, overlaid: "no-copy"})
}

// The list does not wait for the tick in which placement counts what has gone with a chunkserver.
func TestMissingAtOnce(t *testing.T) {
	c := codingCluster(t, 6, "", "ec(4,2)")
	ino := c.coded()
	for i, want := range []map[inode.Ino]string{nil, nil, {ino: wire.WhyFewParts}} {
		c.servers[i].die()
		if got := c.missing(); !maps.Equal(got, want) || !c.Census.Overcounted() {
			t.Errorf("without %d chunkservers: %v, overcounted: %t", i+1, got, c.Census.Overcounted())
		}
	}
	if c.Census.Recount(); c.Census.Overcounted() || c.Census.Counts().Missing != 1 {
		t.Errorf("after a step: %+v", c.Census.Counts())
	}
}

func TestStripeThatOneHostWouldTakeAlong(t *testing.T) {
	c := codingCluster(t, 6, "", "ec(4,2)")
	c.coded()
	c.fillAll(90) // else it becomes copies
	for onOne, want := range []uint64{0, 0, 1} {
		s := c.servers[onOne]
		s.die()
		s.reg.Host = "one"
		s.join()
		c.pass(time.Second)
		if n := c.Census.Counts(); n.OnOneHost != want || (n.Stripes.Misplaced > 0) != (onOne > 0) {
			t.Errorf("with %d parts on one host: %+v", onOne+1, n)
		}
	}
}

func TestCapacityOfACode(t *testing.T) {
	c := codingCluster(t, 6, "", "ec(4,2)")
	fits, wide := class.Under(class.MustParse("ec(4,2)")), class.Under(class.MustParse("ec(8,2) mode=strict"))
	copies := c.Capacity.Free(class.Of(3))
	if room, unmet := c.Capacity.Of(fits); unmet != nil || room/1000 != 2*copies/1000 || c.Capacity.Free(fits) != room {
		t.Errorf("%d bytes fit, and %d as copies; %v", room, copies, unmet)
	}
	if room, unmet := c.Capacity.Of(wide); unmet == nil || room != copies || c.Capacity.Refuses(wide) ||
		c.Capacity.Price(wide) != class.Of(3).Price() {
		t.Errorf("without hosts for its stripes %d bytes fit, and %d as copies; %v", room, copies, unmet)
	}
}

func TestPartsInTheMakingAreNotOpenForWriting(t *testing.T) {
	c := codingCluster(t, 6, "", "ec(4,2)")
	c.written(fileSize)
	c.hold(wire.KindRecode)
	c.pass(stripeDelay + time.Second)
	if k := c.Census.Chunks(); k.Total != 1 || k.Leased != 0 || k.Missing != 0 || k.Stripes.Converting != 1 {
		t.Errorf("%+v with %+v", k, k.Stripes)
	}
}
