// Package noasync marks the context of a link or rename that the client must not answer before the master has
// logged it. Package fsys sets the mark and package client reads it. It owns no state.
package noasync

import "context"

type key struct{}

// With returns a context that has the mark.
func With(ctx context.Context) context.Context { return context.WithValue(ctx, key{}, true) }

// Wanted says whether a context has the mark.
func Wanted(ctx context.Context) bool { return ctx.Value(key{}) != nil }
