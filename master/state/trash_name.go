package state

import (
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/varvefs/varve/inode"
)

// Of several things that were removed under one name the last one has it in the trash, and the older
// ones have the time of their removal in theirs: "main (2026-12-23 03.41.12).c".

// stamp writes a time as it is in such names, in UTC.
func stamp(ns int64) string {
	const day = 86400
	secs := max(ns, 0) / 1e9
	// Days to year, month and day, with years that begin in March.
	days := secs/day + 719468
	era := days / 146097
	of := days % 146097
	year := (of - of/1460 + of/36524 - of/146096) / 365
	of -= 365*year + year/4 - year/100
	month := (5*of + 2) / 153
	date := of - (153*month+2)/5 + 1
	year += era * 400
	if month += 3; month > 12 {
		month -= 12
		year++
	}
	secs %= day
	return fmt.Sprintf("%04d-%02d-%02d %02d.%02d.%02d", year, month, date, secs/3600, secs/60%60, secs%60)
}

// extension is how long the end of a file's name is that other names of it should keep.
func extension(name string) int {
	const most = 16
	if i := strings.LastIndexByte(name, '.'); i > 0 && len(name)-i <= most {
		return len(name) - i
	}
	return 0
}

// inserted puts more into a name, before its extension, and cuts what is too long then.
func inserted(name, more string, isDir bool) string {
	ext := ""
	if !isDir {
		cut := len(name) - extension(name)
		name, ext = name[:cut], name[cut:]
	}
	if room := inode.NameMax - len(more) - len(ext); len(name) > room {
		for room > 0 && !utf8.RuneStart(name[room]) {
			room--
		}
		name = name[:room]
	}
	return name + more + ext
}

// stampedName gives a name with a time in it that is free in a directory.
func (s *State) stampedName(parent uint32, name string, at int64, isDir bool) string {
	aside := inserted(name, " ("+stamp(at)+")", isDir)
	for i := 0; s.lookup(parent, aside) != 0; i++ {
		more := fmt.Sprintf(" (%s.%06d", stamp(at), max(at, 0)/1e3%1e6)
		if i > 0 {
			more += fmt.Sprintf(" %d", i+1)
		}
		aside = inserted(name, more+")", isDir)
	}
	return aside
}

// vacantName gives a name that is free in a directory: this one, or with a number as in "main (1).c". Where the low
// numbers are taken it counts on from unique, so that restoring many versions of one name does not try them all.
func (s *State) vacantName(dir uint32, name string, isDir bool, unique uint64) string {
	const low = 9
	free := name
	for i := uint64(1); s.lookup(dir, free) != 0; i++ {
		if i == low+1 {
			i += unique
		}
		free = inserted(name, fmt.Sprintf(" (%d)", i), isDir)
	}
	return free
}
