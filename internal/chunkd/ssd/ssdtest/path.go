package ssdtest

import (
	"sync/atomic"

	"github.com/varvefs/varve/engine"
	"github.com/varvefs/varve/internal/chunkd/ssd"
)

// Path is an ssd.Location at which drives come and go. The zero value has none.
type Path struct {
	Drive  atomic.Pointer[Drive]
	Served atomic.Bool
	opened *Drive
}

// At returns a path with a drive.
func At(d *Drive) *Path {
	p := new(Path)
	p.Drive.Store(d)
	return p
}

// Open opens the drive that is there.
func (p *Path) Open([]string) (engine.Disk, error) {
	if p.opened = p.Drive.Load(); p.opened == nil {
		return nil, ssd.ErrAbsent
	}
	return p.opened.Open()
}

// Check fails if the drive was taken away.
func (p *Path) Check() error {
	if p.Drive.Load() != p.opened {
		return ssd.ErrAbsent
	}
	return nil
}

// Refuse wraps why in an ssd.Refusal.
func (*Path) Refuse(why error) error { return ssd.Refusal{Err: why} }

// Known reports whether a drive has served here.
func (p *Path) Known() bool { return p.Served.Load() }

// Remember records that a drive has served here.
func (p *Path) Remember() { p.Served.Store(true) }
