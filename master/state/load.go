package state

import (
	"fmt"

	"github.com/varvefs/varve/codec"
)

// Loader builds a State from the blocks that Save made, in the same order.
type Loader struct {
	s        *State
	out      *outline // nil before the first block
	sections map[string]content
	want     map[string]uint32 // records announced
	have     map[string]uint32
}

// NewLoader makes an empty Loader.
func NewLoader() *Loader {
	s := &State{orphans: map[uint32][]uint64{}}
	s.setClock(newClock())
	l := &Loader{s: s, sections: map[string]content{}, want: map[string]uint32{}, have: map[string]uint32{}}
	for _, c := range sectionsOf(s) {
		l.sections[c.name] = c.content
	}
	return l
}

// Block takes the next block of a section.
func (l *Loader) Block(section string, block []byte) error {
	if l.out == nil {
		if section != sectionState {
			return fmt.Errorf("the first section is %q, not %q", section, sectionState)
		}
		return l.outline(block)
	}
	c := l.sections[section]
	switch {
	case section == sectionState:
		return fmt.Errorf("there are two sections %q", sectionState)
	case c == nil:
		return fmt.Errorf("section %q is unknown: %w", section, codec.ErrNewer)
	}
	n, err := c.loadBlock(block, l.have[section])
	if err == nil && n > l.want[section]-l.have[section] {
		err = fmt.Errorf("there are more than the announced %d records", l.want[section])
	}
	l.have[section] += n
	return err
}

func (l *Loader) outline(block []byte) error {
	out := &outline{}
	if err := codec.Decode(block, out); err != nil {
		return err
	}
	out.tables = append(out.tables,
		tableLen{sectionSessions, out.sessions}, tableLen{sectionServers, out.servers}, tableLen{sectionOrphans, out.orphans})
	for _, t := range out.tables {
		if l.sections[t.name] == nil {
			return fmt.Errorf("table %q is unknown: %w", t.name, codec.ErrNewer)
		}
		l.want[t.name] = t.n
	}
	l.s.head = out.head
	l.s.names.count, l.s.owners.count, l.s.kinds.count = out.names, out.owners, out.kinds
	l.out = out
	return nil
}

// Done gives the state when all blocks are there and fit together. It looks at
// every reference once but does not compare the records with each other: that is
// Check's. run runs the checks, which only read and may run side by side, and
// gives the first error.
func (l *Loader) Done(run func(checks []func() error) error) (*State, error) {
	if l.out == nil {
		return nil, fmt.Errorf("section %q is missing", sectionState)
	}
	for _, t := range l.out.tables {
		if l.have[t.name] != t.n {
			return nil, fmt.Errorf("section %q has %d of %d records", t.name, l.have[t.name], t.n)
		}
	}
	l.s.trashV1.byDir.count = l.s.trashV1.shades.live()
	l.s.sharers.count = l.s.aliases.live()
	l.s.stripes.byChunk.count = l.s.stripes.recs.live()
	if err := run(l.s.refChecks()); err != nil {
		return nil, err
	}
	l.s.stripes.parts = StripesOf(l.s).countParts()
	l.s.missing, l.s.leased = l.s.sumMissing(), l.s.indexLeases()
	if err := l.s.loadHoles(); err != nil {
		return nil, err
	}
	if err := loadExtraInodes(l.s); err != nil {
		return nil, err
	}
	if err := loadShort(l.s, run); err != nil {
		return nil, err
	}
	if err := loadNameSums(l.s, run); err != nil {
		return nil, err
	}
	l.s.Trash().loaded()
	SnapsOf(l.s).loaded()
	if err := l.s.loadQuotas(run); err != nil {
		return nil, err
	}
	return l.s, nil
}
