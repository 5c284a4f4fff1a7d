package stream

import (
	"bufio"
	"context"
	"io"
	"sync/atomic"
)

// maxBlock is the size of each read: a tape gives only whole blocks.
const maxBlock = 8 << 20

// Input reads a file, pipe or tape until ctx ends, and adds the bytes to count.
func Input(ctx context.Context, in io.Reader, count *atomic.Int64) io.Reader {
	return bufio.NewReaderSize(interruptible{ctx, func(b []byte) (int, error) {
		n, err := in.Read(b)
		count.Add(int64(n))
		return n, err
	}}, maxBlock)
}

// Output writes until ctx ends.
func Output(ctx context.Context, out io.Writer) io.Writer { return interruptible{ctx, out.Write} }

// interruptible reads or writes until ctx ends, even if a pipe stands still. The last call may then go on with its buffer.
type interruptible struct {
	ctx  context.Context
	move func([]byte) (int, error)
}

func (f interruptible) Write(b []byte) (int, error) { return f.Read(b) }

func (f interruptible) Read(b []byte) (int, error) {
	var n int
	done := make(chan error, 1)
	if f.ctx.Err() == nil {
		go func() {
			var err error
			n, err = f.move(b)
			done <- err
		}()
	}
	select {
	case err := <-done:
		return n, err
	case <-f.ctx.Done():
		return 0, f.ctx.Err()
	}
}
