package report

import (
	"fmt"
	"slices"

	"github.com/varvefs/varve/wire"
)

// misplaced reports chunks that have all their copies, but not where they belong.
func (f *findings) misplaced() {
	l := f.Leader
	if !l.Complete {
		return
	}
	m := l.Chunks.Misplaced
	remedy, command := "Their copies are being moved, after those that are missing have been made. If the number does "+
		"not fall, the chunkservers where they belong are full or sick.", ""
	if slices.ContainsFunc(f.status.Classes, func(c wire.ClassStatus) bool { return !c.Can && c.Files > 0 }) {
		remedy, command = "Those of a class that cannot be met stay where they are until it can; the command "+
			"says what is lacking. The others are being moved.", "varve class list"
	}
	if n := m.Host - min(m.Host, l.Chunks.OnOneHost); n > 0 { // oneHost has reported the others
		f.add(wire.Problem{
			Kind: "misplaced-host", Level: wire.LevelNote,
			Text:   fmt.Sprintf("%d chunks have two of their copies on one host, while another host has none.", n),
			Remedy: remedy, Command: command,
		})
	}
	if m.Apart > 0 {
		f.add(wire.Problem{
			Kind: "misplaced-apart", Level: wire.LevelWarning,
			Text: fmt.Sprintf("%d chunks have copies in one rack or zone that their class wants apart, and may "+
				"be lost with it.", m.Apart),
			Remedy: remedy + " Switch off no whole rack or zone until that is done.", Command: command,
		})
	}
	if m.Labels > 0 {
		f.add(wire.Problem{
			Kind: "misplaced-labels", Level: wire.LevelNote,
			Text: fmt.Sprintf("%d chunks have a copy on a disk without the labels that their class asks for.",
				m.Labels),
			Remedy: remedy, Command: command,
		})
	}
}
