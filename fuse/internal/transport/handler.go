package transport

import (
	"log/slog"
	"time"

	"github.com/VictoriaMetrics/metrics"
	gofuse "github.com/hanwen/go-fuse/v2/fuse"

	"github.com/varvefs/varve/fuse/internal/abi"
	"github.com/varvefs/varve/fuse/internal/state"
)

// Config says who answers the requests of a connection.
type Config struct {
	Server  *gofuse.ProtocolServer // answers what Handler does not
	Handler Handler
	Store   *state.Store
	Calls   *Calls        // from which the handlers take their contexts
	Hot     bool          // AnswerHot and BeginRead are used; only Server can log requests
	Spin    time.Duration // how long to wait awake for a request
	Memory  func() int64  // how many bytes the requests in work should have at most; nil: any number
	Metrics *metrics.Set
	Log     *slog.Logger
}

// Handler is the file system, besides what go-fuse calls. A method that returns done has written an answer of n bytes.
type Handler interface {
	// Negotiate sees the kernel's INIT before it is answered.
	Negotiate(init []byte) error
	// Admit sees each request first, and may change it.
	Admit(in, out []byte) (n int, done bool)
	// AnswerHot answers the frequent kinds of requests.
	AnswerHot(in, out []byte) (n int, done bool)
	// BeginRead is AnswerHot for a READ. It may instead set b.Read and b.Remote or, if batched, b.Disk.
	BeginRead(b *Frame, batched bool) (n int, done bool)
	// AnswerWrite is AnswerHot for a WRITE with b.Data.
	AnswerWrite(b *Frame) (n int, done bool)
	// Answered sees the outcome of each request but READ, before the kernel does. It must not wait.
	Answered(h *gofuse.InHeader, code gofuse.Status)
	// Forget carries out a FORGET, which has no answer.
	Forget(node, lookups uint64)
	// Sent says that the answer to a request is with the kernel, or lost.
	Sent(opcode, thread uint32, request uint64)
}

// PendingRead is a READ that waits for a disk or a chunkserver. Finish may wait unless Took or Arrived has said true.
type PendingRead interface {
	Took(n int) bool // a disk has brought n bytes
	Arrived() bool   // a chunkserver has brought them
	Finish() (n int, code gofuse.Status)
}

// tookRead says that a READ's disk was read, and returns whether all has come.
func (b *Frame) tookRead(n int) bool {
	b.Disk = nil
	return b.Read.Took(n)
}

// endRead makes the answer.
func (r *Conn) endRead(b *Frame) {
	if n, code := b.Read.Finish(); !r.calls.Over(b.unique) {
		b.m = abi.Seal(b.Out, b.unique, n, code)
	}
}
