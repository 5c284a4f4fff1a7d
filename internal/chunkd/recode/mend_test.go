package recode

import (
	"slices"
	"testing"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/internal/data/stripe"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

var ec42 = stripe.Geometry{K: 4, M: 2}

// failAt has all reads of a part fail that touch the blocks at some offsets.
func (s *scene) failAt(part int, err error, offsets ...uint32) {
	id, before := s.ids(part)[0], s.fault
	s.fault = func(k call) error {
		touches := func(at uint32) bool { return k.Off <= at && at < k.Off+k.Len }
		if k.what == "read" && k.id == id && slices.ContainsFunc(offsets, touches) {
			return err
		}
		if before == nil {
			return nil
		}
		return before(k)
	}
}

// giveUp makes zeros in the model of the blocks that some data parts have at an offset.
func (s *scene) giveUp(at uint32, parts ...int) {
	for _, part := range parts {
		off := stripe.Of(s.loc.Stripe.K, len(s.parts)).Origin(part, at)
		s.counts.erase(off, off+chunk.Block)
	}
}

func salvage(m *wire.Recode) *wire.Recode {
	m.Salvage = true
	return m
}

// salvages checks that a salvage gives the bytes of the model, and gives up so many.
func (s *scene) salvages(zeroed uint32) {
	s.t.Helper()
	for _, m := range []*wire.Recode{s.toCopies(), s.toStripe(ec31)} {
		if r := s.run(salvage(m)).Reply; r.Code != 0 || r.Zeroed != zeroed {
			s.t.Fatalf("%+v, want %d bytes of zeros", r, zeroed)
		}
	}
}

func TestBadBlocksSpareTheirNeighbours(t *testing.T) {
	for name, other := range map[string]uint32{"in one read": 2 * stripe.Unit, "in one row": 2 * chunk.Block} {
		t.Run(name, func(t *testing.T) {
			s := codedScene(t, ec42, 12*stripe.Unit)
			s.lose(0)
			s.failAt(1, status.Corrupt, chunk.Block)
			s.failAt(4, status.Corrupt, other)
			s.succeeds(s.toParts(0, 1, 4))
			s.succeeds(s.toCopies())
			s.salvages(0)
		})
	}
}

func TestBadBlocksAreReadAgainOnlyInNeed(t *testing.T) {
	s := codedScene(t, ec42, 12*stripe.Unit)
	s.failAt(1, status.Corrupt, 0)
	s.succeeds(s.toParts(1))
	others := func(k call) bool { return k.what != "read" || k.id != s.ids(1)[0] }
	if reads := slices.DeleteFunc(s.calls, others); len(reads) != 1 {
		t.Errorf("the damaged part is read so: %v", reads)
	}
}

func TestBlocksAreCheckedOneByOne(t *testing.T) {
	for _, wrong := range []int{2, 5} {
		s := codedScene(t, ec42, 4*stripe.Unit)
		s.lose(0)
		s.failAt(1, status.Corrupt, 0)
		s.failAt(4, status.Corrupt, chunk.Block)
		s.spoil(wrong, chunk.Block)
		s.fails(s.toParts(0, 1, 4), status.Corrupt)
	}
}

func TestSalvageGivesUpBlocks(t *testing.T) {
	const at = stripe.Unit + 3*chunk.Block
	s := codedScene(t, ec42, 12*stripe.Unit)
	s.lose(0, 5)
	s.failAt(2, status.Corrupt, at)
	s.fails(s.toParts(0, 2, 5), status.Corrupt)
	s.fails(s.toCopies(), status.Corrupt)
	s.fails(salvage(s.toParts(0)), status.BadMessage)
	s.giveUp(at, 0, 2)
	s.salvages(2 * chunk.Block)

	s.cutStripe(ec42.Origin(2, at) + 100)
	s.overwrite(wire.Range{Off: ec42.Origin(0, at) - 5, Len: 15})
	s.salvages(chunk.Block - 10 + 100)

	s.cutStripe(ec42.Origin(2, at))
	s.overwrite(wire.Range{Off: ec42.Origin(0, at) - 5, Len: chunk.Block + 5})
	s.succeeds(s.toStripe(ec42)) // nothing shows of the two blocks
}

func TestSalvageOfTooFewParts(t *testing.T) {
	const size = 4*stripe.Unit + 100
	s := codedScene(t, ec42, size)
	s.lose(1, 2, 5)
	s.fails(s.toCopies(), status.NoChunk)
	s.counts.erase(stripe.Unit, 3*stripe.Unit)
	s.salvages(2 * stripe.Unit) // the table tells that they had no more

	s.lose(0)
	s.counts.erase(0, stripe.Unit)
	s.salvages(3 * stripe.Unit) // the last bytes are computed, with the zeros behind them

	s.lose(4)
	s.cutStripe(size)
	s.counts.erase(4*stripe.Unit, size)
	s.salvages(3*stripe.Unit + 100)
	s.hide(1, 2)
	s.salvages(2*stripe.Unit + 100)
}

func TestSalvageWithoutTable(t *testing.T) {
	s := codedScene(t, ec42, 5*stripe.Unit)
	s.lose(0, 5)
	s.failAt(4, status.Corrupt, ec42.PartSize())
	s.fails(s.toCopies(), status.NoChunk)
	s.salvages(0)
}

func TestSalvageAroundAWrongBlock(t *testing.T) {
	s := codedScene(t, ec42, 4*stripe.Unit)
	s.lose(0, 5)
	s.spoil(4, chunk.Block)
	s.giveUp(chunk.Block, 0)
	s.salvages(chunk.Block)
}

func TestSalvageTakesNoSilenceForDamage(t *testing.T) {
	for fault, want := range map[error]status.Code{
		status.Timeout: status.Timeout, status.DiskFailed: status.NoChunk, status.NoChunk: status.NoChunk,
		errGarble: status.Corrupt, errShort: status.BadMessage,
	} {
		for _, at := range []uint32{0, ec42.PartSize()} {
			s := codedScene(t, ec42, 4*stripe.Unit)
			s.lose(0, 5)
			s.failAt(4, fault, at)
			s.fails(salvage(s.toCopies()), want)
		}
	}

	s := codedScene(t, ec42, 4*stripe.Unit)
	s.lose(0, 5)
	part := &s.loc.Stripe.Parts[1]
	silent := wire.Replica{Server: 999}
	part.Replicas = append([]wire.Replica{silent}, part.Replicas...)
	s.failAt(1, status.Corrupt, 0)
	damaged := s.fault
	s.fault = func(k call) error {
		if k.server == silent.Server {
			return status.Timeout
		}
		return damaged(k)
	}
	s.fails(salvage(s.toCopies()), status.Timeout)
}

// TestBadBlocksOfReplicas: only a block that all of them lack is lost.
func TestBadBlocksOfReplicas(t *testing.T) {
	const lost = 20 * chunk.Block
	s := codedScene(t, ec42, 8*stripe.Unit)
	s.overwrite(wire.Range{Len: lost + 100})
	bad := map[chunk.Server][]uint32{}
	for i, r := range s.loc.Replicas {
		bad[r.Server] = []uint32{uint32(i) * chunk.Block}
	}
	s.fault = func(k call) error {
		touches := func(at uint32) bool { return k.Off <= at && at < k.Off+k.Len }
		if k.what == "read" && slices.ContainsFunc(bad[k.place.server], touches) {
			return status.Corrupt
		}
		return nil
	}
	s.succeeds(s.toStripe(ec42))
	for server := range bad {
		bad[server] = append(bad[server], lost)
	}
	s.fails(s.toCopies(), status.Corrupt)
	s.counts.erase(lost, lost+100)
	s.salvages(100)
}
