package client

import (
	"context"

	"github.com/varvefs/varve/client/caller"
)

// Caller is whom a call is made for.
type Caller = caller.Caller

// Gatherer is a Caller that has the questions of several calls leave together.
type Gatherer = caller.Gatherer

// Flusher is where questions are queued.
type Flusher = caller.Flusher

// CallerKey is the key of a context's Caller.
type CallerKey = caller.Key

// ErrKilled is the error of a context whose program is being killed.
var ErrKilled = caller.ErrKilled

// Waits tells the Caller that a call begins to wait.
func Waits(ctx context.Context) { caller.Waits(ctx) }

func doomed(ctx context.Context) bool { return caller.Killed(ctx) }
