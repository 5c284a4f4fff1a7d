// Package receive applies deltas to a mirror, and manages mirrors. Package pull and the commands 'varve mirror' and
// 'varve receive' call it, with a client that has the cluster key. All lasting state is the master's.
//
//	target.go    settings, claims, promotion
//	receiver.go  the Sink
//	records.go   the queue of records and checkpoints for the master
//	files.go     writing and syncing extents
//
// pipeline.mu is the only lock.
package receive

import (
	"context"
	"math/rand/v2"

	"github.com/varvefs/varve/client"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/mirror"
	"github.com/varvefs/varve/wire"
)

// List returns the mirrors of a cluster, with only a few of their lost files.
func List(ctx context.Context, c *client.Client) ([]wire.Mirror, error) {
	list, err := mirror.Ask[wire.MirrorList](ctx, mirror.Dir{Client: c}, wire.AskMirrorList, &wire.SnapArgs{})
	if err != nil {
		return nil, err
	}
	return list.Mirrors, nil
}

// Get returns nil if the directory is no mirror.
func Get(ctx context.Context, dir mirror.Dir) (*wire.Mirror, error) {
	return get(ctx, dir, wire.MirrorGetArgs{})
}

// GetWithCredential is Get for whoever reads the source beside the receiver.
func GetWithCredential(ctx context.Context, dir mirror.Dir) (*wire.Mirror, error) {
	return get(ctx, dir, wire.MirrorGetArgs{Credential: true})
}

func get(ctx context.Context, dir mirror.Dir, args wire.MirrorGetArgs) (*wire.Mirror, error) {
	list, err := mirror.Ask[wire.MirrorList](ctx, dir, wire.AskMirrorGet, &args)
	if err != nil || len(list.Mirrors) == 0 {
		return nil, err
	}
	return &list.Mirrors[0], nil
}

func order(ctx context.Context, dir mirror.Dir, what string, args interface{ Common() *wire.SnapArgs }) error {
	_, err := mirror.Ask[wire.Empty](ctx, dir, what, args)
	return err
}

// Set makes a mirror, or replaces its settings; with a Source and no Credential, the old credential stays. What the
// directory has is kept in a held snapshot, which becomes its newest.
func Set(ctx context.Context, dir mirror.Dir, settings wire.MirrorSettings) error {
	return order(ctx, dir, wire.AskMirrorSet, &wire.MirrorSetArgs{Settings: settings})
}

// Verified stores the outcome of a verification.
func Verified(ctx context.Context, dir mirror.Dir, outcome wire.Verification) error {
	return order(ctx, dir, wire.AskMirrorVerified, &wire.MirrorVerifiedArgs{Outcome: outcome})
}

// Target is a mirror that a session has claimed. Its methods fail with status.Perm once it has lost that claim. Promote,
// Abort and the Begin of a Receiver fence any earlier one of them.
type Target struct{ dir mirror.Dir }

// Claim fails with status.Busy while another connected session has the mirror, unless force fences that one.
func Claim(ctx context.Context, dir mirror.Dir, force bool) (*Target, error) {
	if err := order(ctx, dir, wire.AskMirrorClaim, &wire.MirrorClaimArgs{Force: force}); err != nil {
		return nil, err
	}
	return &Target{dir}, nil
}

// Mirror is Get with the credential.
func (t *Target) Mirror(ctx context.Context) (*wire.Mirror, error) {
	return get(ctx, t.dir, wire.MirrorGetArgs{Claimed: true})
}

// Release gives up the claim, if the session still has it.
func (t *Target) Release(ctx context.Context) error {
	return order(ctx, t.dir, wire.AskMirrorClaim, &wire.MirrorClaimArgs{Release: true})
}

// Report tells the leader what to show in its status.
func (t *Target) Report(ctx context.Context, p wire.MirrorProgress) error {
	return order(ctx, t.dir, wire.AskMirrorReport, &wire.MirrorReportArgs{Progress: p})
}

// Promote makes an ordinary directory of the mirror, as it was in a snapshot; 0: the newest.
func (t *Target) Promote(ctx context.Context, to inode.SnapID) error {
	_, err := t.attempt(ctx, &wire.MirrorStepArgs{Goal: wire.MirrorPromote, To: to})
	return err
}

// Abort drops a partial receipt.
func (t *Target) Abort(ctx context.Context) error {
	_, err := t.attempt(ctx, &wire.MirrorStepArgs{Goal: wire.MirrorAbort})
	return err
}

// attempt is reach under a new args.Attempt.
func (t *Target) attempt(ctx context.Context, args *wire.MirrorStepArgs) (*wire.MirrorStep, error) {
	args.Attempt = rand.Uint64() | 1
	if err := order(ctx, t.dir, wire.AskMirrorClaim, &wire.MirrorClaimArgs{Attempt: args.Attempt}); err != nil {
		return nil, err
	}
	return t.reach(ctx, args)
}

func (t *Target) reach(ctx context.Context, args *wire.MirrorStepArgs) (*wire.MirrorStep, error) {
	for {
		if step, err := mirror.Ask[wire.MirrorStep](ctx, t.dir, wire.AskMirrorStep, args); err != nil || step.Done {
			return step, err
		}
	}
}
