package recode

import (
	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// Config describes the chunkserver that carries out an order.
type Config struct {
	Self chunk.Server // this chunkserver, whose replicas are read first
	// Memory is the most bytes of buffers that the order should use; 0: MaxMemory. Less memory means shorter reads.
	Memory int64
}

// Result is the answer to an order, and the work that it has cost, also if it has failed.
type Result struct {
	Reply   wire.RecodeReply
	Coded   uint64 // bytes written to the parts of a new stripe
	Decoded uint64 // bytes of data computed from parity
	Rebuilt uint64 // bytes written to parts that replace others
}

// maxDetail is the most bytes of an error's text that go into a reply.
const maxDetail = 1024

// Run carries out an order. The caller has checked its epoch.
func Run(c Cluster, m *wire.Recode, cfg Config) Result {
	var res Result
	if err := res.run(c, m, cfg); err != nil {
		text := err.Error()
		res.Reply.Code, res.Reply.Detail = uint16(status.CodeOf(err)), text[:min(len(text), maxDetail)]
		res.Reply.Length, res.Reply.Zeroed = 0, 0
	}
	return res
}

func (res *Result) run(c Cluster, m *wire.Recode, cfg Config) error {
	s, err := shapeOf(m, cfg.Memory)
	if err != nil {
		return err
	}
	if m.What == wire.RecodeNothing {
		return res.verify(c, m.From.Stripe, cfg, s)
	}
	in, err := open(c, m, cfg.Self)
	if err != nil {
		return err
	}
	out := newOutput(c, m, s.to)
	length, err := convert(c, in, out, s)
	written := out.close()
	switch m.What {
	case wire.RecodeStripe:
		res.Coded = written
	case wire.RecodeParts:
		res.Rebuilt, length = written, 0
	}
	res.Reply.Length, res.Reply.Failed, res.Reply.Zeroed = length, out.failed, in.zeroed()
	if in.stripe != nil {
		res.Decoded, res.Reply.Wrong = in.stripe.decoded, in.stripe.wrongParts(m.From.Stripe)
	}
	return err
}

// open fetches the extent maps of an order's sources.
func open(c Cluster, m *wire.Recode, self chunk.Server) (*content, error) {
	if m.What != wire.RecodeParts {
		return openChunk(c, &m.From, self, m.Salvage)
	}
	var rebuilt partSet
	for i, p := range m.To {
		if p.Chunk != 0 {
			rebuilt |= 1 << i
		}
	}
	return openParts(c, m.From.Stripe, self, rebuilt)
}

// convert writes all of in to out, and returns the chunk's length without trailing zeros.
func convert(c Cluster, in *content, out *output, s shape) (length uint32, err error) {
	if err := out.open(); err != nil {
		return 0, err
	}
	runs := runsOf(0, rowsOf(s.to), s.toRows, in.filled.inRow(s.to))
	w := newWindow(c, s.to, longest(runs))
	defer w.free(c)
	if in.stripe != nil && s.fromRows > 0 {
		in.staging = newWindow(c, s.from, longest(runsOf(0, rowsOf(s.from), s.fromRows, in.shown.inRow(s.from))))
		defer in.staging.free(c)
	}
	for w.first, w.end = range runs {
		if err := in.fill(w); err != nil {
			return 0, err
		}
		if err := out.write(w); err != nil {
			return 0, err
		}
		length = max(length, w.length())
	}
	return length, out.commit()
}
