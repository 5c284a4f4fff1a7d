package classes

import (
	"fmt"
	"slices"
	"strings"

	"github.com/varvefs/varve/internal/data/class"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// defaultArchiveAfter is a day, in seconds.
const defaultArchiveAfter = 24 * 3600

// clockNames are the names of state.Clocks, by bit.
var clockNames = []string{"mtime", "ctime", "atime"}

// specOf is a definition as tools see it.
func specOf(d *state.ClassDef) wire.ClassSpec {
	var clocks []string
	for bit, name := range clockNames {
		if d.ArchiveBy&(1<<bit) != 0 {
			clocks = append(clocks, name)
		}
	}
	return wire.ClassSpec{
		Write: d.Rules[class.Write], Keep: d.Rules[class.Keep], Archive: d.Rules[class.Archive],
		Trash: d.Rules[class.Trash], Mode: d.Mode.String(), AdminOnly: d.AdminOnly, ArchiveAfter: d.ArchiveAfter,
		ArchiveBy: strings.Join(clocks, ","), ArchiveMinSize: d.ArchiveMinSize, Reversible: d.Reversible,
		TrashMin: d.TrashMin,
	}
}

// update applies what a tool has sent to a definition.
func update(d *state.ClassDef, u *wire.ClassUpdate) (err error) {
	texts := [class.States]*string{
		class.Write: u.Write, class.Keep: u.Keep, class.Archive: u.Archive, class.Trash: u.Trash,
	}
	for s, text := range texts {
		if text == nil {
			continue
		}
		if d.Rules[s], err = canonical(*text); err != nil {
			return status.Errorf(status.Invalid, "%s: %v", class.State(s), err)
		}
	}
	if d.Rules[class.Keep] == "" {
		return status.Errorf(status.Invalid, "a class needs an expression for the state keep, such as 2 or 2ssd")
	}
	if u.Mode != nil {
		if d.Mode, err = class.ParseMode(*u.Mode); err != nil {
			return status.Errorf(status.Invalid, "%v", err)
		}
	}
	if u.ArchiveBy != nil {
		if d.ArchiveBy, err = parseClocks(*u.ArchiveBy); err != nil {
			return status.Errorf(status.Invalid, "%v", err)
		}
	}
	assign(&d.AdminOnly, u.AdminOnly)
	assign(&d.ArchiveAfter, u.ArchiveAfter)
	assign(&d.ArchiveMinSize, u.ArchiveMinSize)
	assign(&d.Reversible, u.Reversible)
	assign(&d.TrashMin, u.TrashMin)
	return nil
}

func assign[T any](to, from *T) {
	if from != nil {
		*to = *from
	}
}

// canonical is an expression as the changelog stores it.
func canonical(text string) (string, error) {
	if class.Undefined(text) {
		return "", nil
	}
	rule, err := class.Parse(text)
	if err != nil {
		return "", err
	}
	return rule.String(), nil
}

func parseClocks(text string) (clocks state.Clocks, err error) {
	for name := range strings.SplitSeq(text, ",") {
		bit := slices.Index(clockNames, strings.ToLower(strings.TrimSpace(name)))
		if bit < 0 {
			return 0, fmt.Errorf("a file is not archived by %q, but by mtime, ctime or atime", name)
		}
		clocks |= 1 << bit
	}
	return clocks, nil
}
