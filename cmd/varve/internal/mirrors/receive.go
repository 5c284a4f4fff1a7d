package mirrors

import (
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"
	"github.com/varvefs/varve/cmd/varve/internal/output"
	"github.com/varvefs/varve/internal/data/delta"
	"github.com/varvefs/varve/internal/mirror/pull"
	"github.com/varvefs/varve/internal/mirror/receive"
	"github.com/varvefs/varve/internal/mirror/stream"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// receiving is a run of receive.
type receiving struct {
	*call
	abort, rollback bool

	began time.Time
	size  int64 // of the stream; 0: unknown
	read  atomic.Int64

	// From the header on.
	target        *receive.Target
	receiver      *receive.Receiver
	stopReporting func()
}

// ReceiveCommand is 'varve receive'.
func ReceiveCommand() *cobra.Command {
	const long = `It reads one stream of 'varve send', from standard input or from its parts. A full stream needs a new or empty
directory, which becomes a read-only mirror; one with --since needs the mirror that has its base. Readers see no change
until all has arrived. 'varve mirror promote' makes the directory writable.

`
	var r receiving
	c := dirCommand("receive DIR [FILE...]", "make a snapshot of a stream", long+dirHelp, cobra.MinimumNArgs(1), r.run)
	c.Example = "  varve receive /mnt/b/projects sunday.varve.*\n  varve receive /mnt/b/projects < monday.varve"
	c.Flags().BoolVar(&r.abort, "abort", false, "read nothing, and drop what has arrived of a stream that was cut")
	c.Flags().BoolVar(&r.rollback, "rollback", false, "take a stream whose base is older than the newest snapshot, or a full one")
	c.MarkFlagsMutuallyExclusive("abort", "rollback")
	return c
}

func (r *receiving) input() (in io.ReadCloser, size int64, err error) {
	if len(r.args) > 0 && !slices.Equal(r.args, []string{"-"}) {
		return stream.Join(r.args)
	}
	if output.IsTerminal(os.Stdin) {
		return nil, 0, errors.New("give the stream on standard input, or name its files behind the directory")
	}
	if info, err := os.Stdin.Stat(); err == nil && info.Mode().IsRegular() {
		size = info.Size()
	}
	return io.NopCloser(os.Stdin), size, nil
}

func (r *receiving) run(c *call) error {
	if r.call = c; r.abort {
		return r.drop()
	}
	in, size, err := r.input()
	if err != nil {
		return err
	}
	if err := r.open(); err != nil {
		return err
	}
	r.size, r.began = size, time.Now()
	end := output.Status(func() string { return describeProgress(r.progress()) })
	err = stream.Read(stream.Input(r.ctx, in, &r.read), &lateSink{open: r.begin})
	if end(); r.receiver == nil {
		return err
	}
	r.stopReporting()
	if r.receiver.Close(); err != nil {
		return r.failed(err)
	}
	snap := r.receiver.Snap()
	r.say("%s has arrived; %s is read-only until 'varve mirror promote'", output.Printable(snap.Name), output.Printable(r.path))
	return errLacks(snap)
}

func (r *receiving) progress() wire.MirrorProgress {
	done := r.read.Load()
	rate := float64(done) / time.Since(r.began).Seconds()
	return wire.MirrorProgress{Doing: "reading a stream", Done: uint64(done), Left: uint64(max(0, r.size-done)), Rate: uint64(rate)}
}

func (r *receiving) begin(h delta.Header) (_ delta.Sink, err error) {
	if r.found == nil {
		if err := r.makeFor(h); err != nil {
			return nil, err
		}
	}
	if r.target, err = receive.Claim(r.ctx, r.dir, false); err != nil {
		return nil, err
	}
	r.stopReporting = pull.Reporting(r.ctx, r.target, r.progress)
	age := max(0, r.Client.Now().Sub(time.Unix(0, h.Snap.Time))) // a tape tells no better
	r.receiver = r.target.Receiver(r.ctx, receive.Options{Age: age, Rollback: r.rollback})
	return r.receiver, nil
}

// makeFor makes a mirror for its first stream.
func (r *receiving) makeFor(h delta.Header) error {
	switch snaps, used, err := r.contents(); {
	case err != nil:
		return err
	case pull.Find(snaps, h.Base.UUID) != nil:
		return errors.New("the directory is writable; close it with 'varve mirror demote', which keeps what it has in a " +
			"snapshot, and receive the stream with --rollback")
	case !h.Base.UUID.IsZero():
		return fmt.Errorf("the stream has only the changes since snapshot %q, which the directory lacks; receive that first", h.Base.Name)
	case used:
		return errors.New("the directory is not empty; name a new one")
	case h.Start.Records > 0:
		return errors.New("this is only the rest of a stream; receive its beginning first")
	}
	return r.makeMirror(wire.MirrorSettings{})
}

// failed removes a new mirror that is of no use, or says how to go on.
func (r *receiving) failed(cause error) error {
	refused := errors.Is(cause, stream.ErrDamaged) || errors.Is(cause, status.BadMessage)
	cause = r.explain(cause)
	ctx, cancel := pull.Cleanup(r.ctx)
	defer cancel()
	m, err := r.target.Mirror(ctx)
	switch {
	case err != nil:
		return cause
	case r.found == nil && m.Newest == nil && (refused || m.Receipt == nil || m.Receipt.Start.Records == 0):
		if r.ctx.Err() == nil {
			ctx = r.ctx // much may have arrived
		}
		if err = await("removing what has arrived", func() error { return r.target.Promote(ctx, 0) }); err == nil {
			err = r.unmake()
		}
		if err != nil {
			return fmt.Errorf("%w\nwhat has arrived is left (%v); 'varve receive DIR --abort' drops it", cause, err)
		}
		return fmt.Errorf("%w\nnothing of it is kept", cause)
	case m.Receipt != nil:
		return fmt.Errorf("%w\nsnapshot %q has arrived in part, which readers do not see; 'varve receive DIR --abort' drops that"+
			"\nto go on, give its stream again, or %s", cause, m.Receipt.Snap.Name, resumeHint(m.Receipt))
	}
	return cause
}

func (r *receiving) drop() error {
	if len(r.args) > 0 {
		return errors.New("--abort reads no stream; give only the directory")
	}
	if err := r.openMirror(); err != nil {
		return err
	}
	t, err := receive.Claim(r.ctx, r.dir, r.found.Source != "") // from the service
	if err != nil {
		return err
	}
	defer output.Progress("removing what has arrived", nil)()
	if r.found.Newest == nil && r.found.Source == "" {
		return t.Promote(r.ctx, 0)
	}
	return t.Abort(r.ctx)
}
