package replica

import (
	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// RecodeHost is a Host that supports erasure coding.
type RecodeHost interface {
	// Recode carries out an order with package recode.
	Recode(m *wire.Recode) *wire.RecodeReply
	// Map returns the runs of data of a replica. Its errors include those of Find.
	Map(id chunk.ID) ([]wire.Range, error)
}

var errNoStripes = status.Errorf(status.Unsupported, "this chunkserver knows no stripes")

func recode(h Host, m *wire.Recode) (wire.Message, error) {
	coder, ok := h.(RecodeHost)
	if !ok {
		return nil, errNoStripes
	}
	if m.Reclaim && m.From.Stripe == nil && !ownsBytes(h, m.From.Chunk) {
		return &wire.RecodeReply{Code: uint16(wire.NoReclaim), Detail: "other chunks may keep its bytes"}, nil
	}
	return coder.Recode(m), nil
}

// ownsBytes reports whether a replica is here, and its deletion would free all its bytes.
func ownsBytes(h Host, id chunk.ID) bool {
	d, _, err := h.Find(id)
	sharing, ok := d.(SharingDisk)
	return err == nil && !(ok && sharing.Shares(id))
}

// measure counts the bytes of data of replicas. It does not close their leases.
func measure(h Host, ids []chunk.ID) (wire.Message, error) {
	coder, ok := h.(RecodeHost)
	if !ok {
		return nil, errNoStripes
	}
	reply := &wire.MeasureReply{Bytes: make([]uint32, len(ids))}
	for i, id := range ids {
		filled, err := coder.Map(id)
		if err != nil && !NotFound(err) {
			return nil, err
		}
		for _, g := range filled {
			reply.Bytes[i] += g.Len
		}
	}
	return reply, nil
}

// PartToken is the token, still to be signed, with which a chunkserver writes a target of a wire.Recode to another one.
// epoch is that of the order.
func PartToken(id chunk.ID, epoch uint64, now int64) wire.Token {
	tok := CopyToken(id, wire.PartVersion, wire.PartVersion, epoch, now)
	tok.Write = true
	return tok
}

// BeginPart reserves a local target of a wire.Recode until EndPart, and returns the disk for it. The chunk must not
// exist: its ID is used only once.
func BeginPart(h Host, part *wire.Part) (d Disk, err error) {
	err = begin(h, part.Chunk, func() (err error) {
		if _, _, err = h.Find(part.Chunk); err == nil {
			return status.Errorf(status.StaleVersion, "chunk %v is here already", part.Chunk)
		}
		if d, err = h.ChooseDisk(part.Disks); err != nil && !part.Strict && len(part.Disks) > 0 {
			d, err = h.ChooseDisk(nil)
		}
		return err
	})
	return d, err
}

// CommitPart calls commit to put the chunk of BeginPart in place, unless the order's epoch is over.
func CommitPart(h Host, id chunk.ID, epoch uint64, commit func() error) error {
	if err := checkEpoch(h, epoch); err != nil {
		return err
	}
	if err := commit(); err != nil {
		return err
	}
	h.Changed(Created, id)
	return nil
}

// EndPart ends the reservation of BeginPart.
func EndPart(h Host, id chunk.ID) { end(h, id) }
