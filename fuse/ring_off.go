//go:build !giouring

package fuse

import "errors"

// ring is there only with io_uring; see ring.go.
type ring struct{}

func newRing() (*ring, error) { return nil, errors.New("built without io_uring") }

func (*ring) close()                              {}
func (*ring) answer(*frame)                       {}
func (*ring) read(*frame)                         {}
func (*ring) look(int)                            {}
func (*ring) begin()                              {}
func (*ring) enter(int, func(*frame, int32)) bool { return false }
