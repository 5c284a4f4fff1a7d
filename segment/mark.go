package segment

import (
	"errors"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/engine"
)

// markAt is where the superblock has the mark of the changelog.
const markAt = 4080

// MarkOf returns the latest mark given to SetMark.
func MarkOf(s *Store) chunk.Mark {
	s.mu.Lock()
	defer s.unlock()
	return s.super.mark
}

// SetMark notes durably how far the changelog of the cluster has come. An earlier mark than before changes nothing.
func SetMark(s *Store, m chunk.Mark) error {
	if !MarkOf(s).Before(m) {
		return nil
	}
	return s.changeSuper(func(p *super) { p.mark = p.mark.Later(m) })
}

// ReadMark is MarkOf for a store that is not open. It changes nothing.
func ReadMark(d engine.Disk) (chunk.Mark, error) {
	f, err := d.Open(superName)
	if err != nil {
		return chunk.Mark{}, err
	}
	p, err := readSuper(f)
	return p.mark, errors.Join(err, f.Close())
}
