package writeback

import (
	"slices"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/internal/data/stripe"
	"github.com/varvefs/varve/wire"
)

// BatchWindow is how many batches of one Encoder are to be in flight: one is made while the other is sent.
const BatchWindow = 2

// batchData is the most of a chunk that one Batch has, in bytes. Wide stripes get writes of less than a block for it.
const batchData = 8 << 20

// Encoder makes the writes of the parts of one stripe. It and its batches are used without the lock of the file, by one
// goroutine, and take their buffers from the file's Memory.
type Encoder struct {
	Parts []wire.Part // each with one replica

	geometry stripe.Geometry
	length   uint32
	source   []Extent // copies with a use of their buffers: the chunk may drop its own meanwhile
	memory   Memory
	sums     stripe.Sums
	at       uint32 // in the parts: where the next batch begins
}

// Batch is the writes for the same range of all parts.
type Batch struct {
	Writes  []PartWrite // those of one part are to be sent in this order
	buffers []*Buffer
}

// PartWrite is one request to the chunkserver of a part.
type PartWrite struct {
	Part  int        // in Encoder.Parts
	Write wire.Write // complete but for Epoch
	Data  []byte
}

// newEncoder makes the Encoder for extents that follow each other from the start of a chunk.
func newEncoder(to *wire.PartsReply, list extents, memory Memory) *Encoder {
	enc := &Encoder{
		Parts: to.Parts, geometry: stripe.Of(to.K, len(to.Parts)), length: list[len(list)-1].end(), memory: memory,
		source: make([]Extent, len(list)),
	}
	for i, e := range list {
		enc.source[i] = *e
		e.buf.users++
	}
	enc.sums = enc.geometry.NewSums(0, enc.partLength(0))
	return enc
}

// release ends the use of the chunk's buffers. The lock of the file is held.
func (enc *Encoder) release() {
	for i := range enc.source {
		enc.source[i].release()
	}
}

// partLength is how much is written to a data part. The last block is filled up with zeros, so that its checksum is the
// one in the stripe.Sums. A parity part is as long as part 0.
func (enc *Encoder) partLength(part int) uint32 {
	return (enc.geometry.Offset(part, enc.length) + chunk.Block - 1) / chunk.Block * chunk.Block
}

// Next returns the next batch, or nil after the last.
func (enc *Encoder) Next() *Batch {
	g, at, total := enc.geometry, enc.at, enc.partLength(0)
	n := min(total-at, BlockSize, batchData/g.Row()*stripe.Unit)
	if n == 0 {
		return nil
	}
	enc.at += n
	b := &Batch{Writes: make([]PartWrite, 0, g.Parts()+int(g.M)), buffers: make([]*Buffer, g.Parts())}
	shards := make([][]byte, g.Parts())
	for part := range shards {
		b.buffers[part] = borrow(enc.memory, int(n))
		shards[part] = b.buffers[part].Bytes[:n]
	}
	for part, shard := range shards[:g.K] {
		enc.addData(b, part, at, shard)
	}
	g.Encode(shards)
	for part := int(g.K); part < g.Parts(); part++ {
		enc.add(b, part, at, shards[part])
		if enc.at == total {
			sumsAt, _ := g.SumsRange(0, total)
			enc.add(b, part, sumsAt, enc.sums.Bytes)
		}
	}
	return b
}

// addData fills a shard with the bytes of a data part from at on, and adds its write.
func (enc *Encoder) addData(b *Batch, part int, at uint32, shard []byte) {
	g, filled := enc.geometry, uint32(0)
	first, _ := slices.BinarySearchFunc(enc.source, g.Origin(part, at), func(e Extent, off uint32) int {
		return int(e.end()) - int(off)
	})
	for end := g.Origin(part, at+uint32(len(shard))); first < len(enc.source) && enc.source[first].Off < end; first++ {
		g.Split(shard, at, part, enc.source[first].Data, enc.source[first].Off)
	}
	if end := g.Offset(part, enc.length); end > at {
		filled = min(end-at, uint32(len(shard)))
	}
	clear(shard[filled:])
	if filled == 0 && at > 0 {
		return
	}
	for i, sum := range enc.add(b, part, at, shard[:min(enc.partLength(part)-at, uint32(len(shard)))]) {
		enc.sums.Set(g.Origin(part, at+uint32(i)*chunk.Block), sum)
	}
}

// add adds a write and returns its checksums. Without data it makes an empty part.
func (enc *Encoder) add(b *Batch, part int, at uint32, data []byte) []uint32 {
	p := &enc.Parts[part]
	m := wire.Write{
		Chunk: p.Chunk, Min: wire.PartVersion, Version: wire.PartVersion, Token: p.Token, Part: true,
		Off: at, Len: uint32(len(data)),
		Sums: chunk.AppendSums(make([]uint32, 0, chunk.Pieces(at, uint32(len(data)))), at, data),
	}
	if at == 0 {
		m.Create, m.Disks, m.Strict = true, p.Disks, p.Strict
	}
	if len(data) == 0 {
		m.What, m.Len, m.Sums, data = wire.WriteTrim, chunk.Size, nil, nil
	}
	b.Writes = append(b.Writes, PartWrite{Part: part, Write: m, Data: data})
	return m.Sums
}

// Release gives the buffers back when all writes are answered.
func (b *Batch) Release() {
	for _, buf := range b.buffers {
		buf.Release()
	}
	*b = Batch{}
}
