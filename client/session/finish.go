package session

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/varvefs/varve/internal/mount/reconnect"
	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// Left is what a killed process has left: its session, with changes that were answered but
// perhaps not logged.
type Left struct {
	Cluster string
	Session uint64
	Held    []wire.Held // under which the changes were made: nobody else can be in their way
	Changes []wire.Message
	OwnKey  bool // its key is not that of this process, and may have ended with the session
}

var (
	// ErrForeign is Finish's error when the masters are those of another cluster, or the session is that of
	// another credential.
	ErrForeign = errors.New("it is a session with another cluster or credential")
	// ErrEnded is Finish's error when the master has ended the session already.
	ErrEnded = errors.New("the session has expired")
)

// Finish takes up the session of a killed process, has its changes made (those that were logged
// are recognised by their request IDs), and ends it, so that nobody has to wait until it
// expires. refused hears of each change that the master does not make.
func Finish(ctx context.Context, cfg Config, left Left, refused func(wire.Message, error)) error {
	for wait := backoffMin; ; wait = min(2*wait, backoffMax) {
		err := tryEach(cfg.Masters, func(addr string) (named []string, _ error) {
			dial, _ := cfg.linkConfig()
			dial.Peer = left.Cluster
			conn, err := link.Dial(ctx, "tcp", addr, dial, link.HandlerFunc(ignore))
			if status.CodeOf(err) == status.WrongPeer {
				return nil, ErrForeign
			}
			if err != nil {
				return nil, err
			}
			defer conn.Close()
			if err = finishOn(ctx, cfg, conn, &left, refused); err != nil {
				named = append(namedBy(ctx, conn), addr)
			}
			return named, err
		})
		if err == nil || hopeless(err) || !sleep(ctx, wait) {
			return err
		}
	}
}

func finishOn(ctx context.Context, cfg Config, conn *link.Conn, left *Left, refused func(wire.Message, error)) error {
	open := &wire.SessionOpen{
		Session: left.Session, Try: uint64(time.Now().UnixNano()), Host: cfg.Host, Mount: cfg.Mount, Path: cfg.Path, Held: left.Held,
		Finish: true, LastSeq: unnumbered + uint64(len(left.Changes)),
	}
	switch err := conn.Call(ctx, open, nil, nil); {
	case status.CodeOf(err) == status.Stale, status.CodeOf(err) == status.LockedOut && left.OwnKey:
		return fmt.Errorf("%w: %w", ErrEnded, err)
	case status.CodeOf(err) == status.Perm:
		return ErrForeign
	case err != nil:
		return err
	}
	for i, m := range left.Changes {
		once := m.(reconnect.Change).OnceOf()
		if once.Done = 0; once.Seq == 0 {
			once.Seq = unnumbered + uint64(i)
		}
		err := conn.Call(ctx, m, nil, nil)
		if err != nil && (conn.Err() != nil || reconnect.Elsewhere(err) || ctx.Err() != nil) {
			return err
		}
		if err != nil {
			refused(m, err)
		}
	}
	return conn.Call(ctx, &wire.SessionClose{}, nil, nil)
}

// unnumbered is the first request ID of changes that went with a Commit and had none of their own.
const unnumbered = 1 << 62

// ignore leaves a revocation without an answer: the master waits until the session has ended, which
// is soon, and so never sees a directory without the changes that are due.
func ignore(_ *link.Conn, r *link.Request) { r.Free() }
