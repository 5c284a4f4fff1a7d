package pull

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/varvefs/varve/client"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/mirror"
	"github.com/varvefs/varve/internal/security/credential"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

const (
	connectPatience = 10 * time.Second
	askPatience     = 30 * time.Second
	takePatience    = 150 * time.Second // the master gives up after two minutes, and says why
)

const maxPath = 4096 // bytes of a source's path that are compared

// ErrSilent is the error of Connect for a source that may be lost.
var ErrSilent = errors.New("does not answer")

// Source is the directory that a mirror pulls.
type Source struct {
	mirror.Dir
	Name string // of the credential
}

// Connect opens a session with the text of a credential. Each round has its own, so that nothing cached outlives a source
// that is set back.
func (s *Site) Connect(ctx context.Context, text string) (*Source, error) {
	if text == "" {
		return nil, errors.New("the mirror has no source; 'varve mirror add' gives it one")
	}
	file, err := credential.Parse(text)
	if err != nil {
		return nil, err
	}
	cfg, masters := s.Remote, strings.Join(file.Masters, ",")
	cfg.CredentialText, cfg.EncryptData = text, true
	ctx, cancel := context.WithTimeout(ctx, connectPatience)
	defer cancel()
	c, err := client.Connect(ctx, cfg)
	switch {
	case err != nil && ctx.Err() != nil:
		return nil, fmt.Errorf("the source %s %w (%w); check its masters and the link", masters, ErrSilent, err)
	case err != nil:
		return nil, fmt.Errorf("the source %s refuses the credential %s: %w", masters, file.Name, err)
	case c.Rule() == nil || !c.Rule().Mirror:
		Disconnect(c)
		return nil, fmt.Errorf("the credential %s is for mounts; at the source, make one with 'varve client add NAME "+
			"--path DIR --mirror'", file.Name)
	}
	return &Source{mirror.Dir{Client: c, Ino: c.Root()}, file.Name}, nil
}

// Close ends the session.
func (s *Source) Close() { Disconnect(s.Client) }

// within bounds a question to the source, for whose answer the client would wait for ever.
func within[T any](ctx context.Context, patience time.Duration, ask func(context.Context) (T, error)) (T, error) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	answer, err := ask(ctx)
	switch {
	case err == nil:
	case errors.Is(ctx.Err(), context.DeadlineExceeded):
		err = fmt.Errorf("the source has not answered for %v; check its masters and the link", patience)
	default:
		err = fmt.Errorf("at the source: %w", err)
	}
	return answer, err
}

// Snaps lists the snapshots that can be sent, the oldest first.
func (s *Source) Snaps(ctx context.Context) ([]wire.SnapInfo, error) {
	all, err := within(ctx, askPatience, s.Dir.Snaps)
	return slices.DeleteFunc(all, func(x wire.SnapInfo) bool { return x.UUID.IsZero() }), err
}

// Path returns where the directory is now; "": its master is too old to say.
func (s *Source) Path(ctx context.Context) (string, error) {
	list, err := within(ctx, askPatience, func(ctx context.Context) (*wire.SnapList, error) {
		return mirror.Ask[wire.SnapList](ctx, s.Dir, wire.AskSnapList, &wire.SnapListArgs{From: inode.MaxSnapID})
	})
	if err != nil || !strings.HasPrefix(list.Path, "/") {
		return "", err
	}
	return list.Path[:min(len(list.Path), maxPath)], nil
}

// WithPath returns wire.MirrorSettings.Source with another path, or without one.
func WithPath(source, path string) string {
	if source, _, _ = strings.Cut(source, ":/"); path != "" {
		return source + ":" + path
	}
	return source
}

// take takes a snapshot; nil: the source is itself a mirror.
func (s *Source) take(ctx context.Context) (*wire.SnapInfo, error) {
	snap, err := within(ctx, takePatience, func(ctx context.Context) (*wire.SnapInfo, error) { return s.CreateSnap(ctx, "") })
	if errors.Is(err, status.ReadOnly) {
		return nil, s.order(ctx, wire.AskSnapRemove, &wire.SnapRemoveArgs{}) // fails if the whole master is read-only
	}
	return snap, err
}

// Closed reports whether nobody can write in the source.
func (s *Source) Closed(ctx context.Context) (bool, error) {
	snap, err := s.take(ctx)
	if snap == nil || err != nil {
		return err == nil, err
	}
	return false, s.Drop(ctx, []wire.SnapInfo{*snap})
}

func (s *Source) order(ctx context.Context, what string, args interface{ Common() *wire.SnapArgs }) error {
	_, err := within(ctx, askPatience, func(ctx context.Context) (*wire.SnapRoot, error) {
		return mirror.Ask[wire.SnapRoot](ctx, s.Dir, what, args)
	})
	return err
}

// Holds reports whether the credential holds a snapshot.
func (s *Source) Holds(snap wire.SnapInfo) bool {
	return slices.ContainsFunc(snap.Holds, func(h wire.SnapHold) bool { return h.Mirror && h.Name == "mirror "+s.Name })
}

// Hold holds a snapshot, which may be nil.
func (s *Source) Hold(ctx context.Context, snap *wire.SnapInfo) error {
	if snap == nil || s.Holds(*snap) {
		return nil
	}
	return s.order(ctx, wire.AskSnapHold, &wire.SnapHoldArgs{ID: snap.ID})
}

// owned returns those that the credential has taken or holds.
func (s *Source) owned(snaps []wire.SnapInfo) []wire.SnapInfo {
	return slices.DeleteFunc(slices.Clone(snaps), func(x wire.SnapInfo) bool { return x.Mirror != s.Name && !s.Holds(x) })
}

// Drop releases snapshots, and removes those that the credential has taken and nobody else needs.
func (s *Source) Drop(ctx context.Context, snaps []wire.SnapInfo) error {
	for _, snap := range snaps {
		var err error
		if s.Holds(snap) {
			err = s.order(ctx, wire.AskSnapHold, &wire.SnapHoldArgs{ID: snap.ID, Release: true})
		}
		if err == nil && snap.Mirror == s.Name {
			err = s.order(ctx, wire.AskSnapRemove, &wire.SnapRemoveArgs{IDs: []inode.SnapID{snap.ID}})
		}
		if err != nil && !errors.Is(err, status.Busy) {
			return err
		}
	}
	return nil
}
