package classes

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"time"

	"github.com/varvefs/varve/cmd/varve/internal/attrs"
	"github.com/varvefs/varve/cmd/varve/internal/output"
	"github.com/varvefs/varve/internal/data/class"
	"github.com/varvefs/varve/wire"
)

// This file writes and reads what 'mfslistsclass -l' prints: a line for each class in MooseFS 3, a block in MooseFS 4.

// Rule returns the rule of a canonical text; nil for a state that is not defined.
func Rule(text string) *class.Rule {
	rule, _ := class.Parse(text)
	return rule
}

// Line3 returns the definition of a class as MooseFS 3 prints it. What that version lacks follows at the end, under the
// keys of MooseFS 4.
func Line3(c *wire.ClassSpec) string {
	write, keep, archive := Rule(cmp.Or(c.Write, c.Keep)), Rule(c.Keep), Rule(c.Archive)
	copies := fmt.Sprint(write.Copies())
	switch differs := write.Copies() != keep.Copies(); {
	case archive != nil && (differs || archive.Copies() != keep.Copies()):
		copies += fmt.Sprintf("->%d->%d", keep.Copies(), archive.Copies())
	case differs:
		copies += fmt.Sprintf("->%d", keep.Copies())
	}
	line := fmt.Sprintf("%s ; admin_only: %s ; mode: %s ; create_labels: %s ; keep_labels: %s",
		copies, UpperYesOrNo(c.AdminOnly), ModeOf(c).MooseFS(), write.MooseFS3(), keep.MooseFS3())
	if archive != nil {
		line += " ; arch_labels: " + archive.MooseFS3() + " ; arch_delay: " + ArchiveDelay(c) + minSize(c)
		if mode := archiveLetters(c); mode != "M" {
			line += " ; arch_mode: " + mode
		}
	}
	if c.Trash != "" {
		line += " ; trash_labels: " + Rule(c.Trash).MooseFS3() + " ; min_trashretention: " + Delay(c.TrashMin)
	}
	return line
}

// Block4 returns the lines of a class as MooseFS 4 prints them; without its number if that is 0.
func Block4(number uint8, name string, c *wire.ClassSpec) string {
	const useKeep = "not defined - using keep settings"
	write, archive, trash := useKeep, useKeep, "not defined - using keep/arch settings"
	if c.Write != "" {
		write = Rule(c.Write).MooseFS()
	}
	if c.Archive != "" {
		if archive = Rule(c.Archive).MooseFS(); c.ArchiveAfter > 0 && c.ArchiveAfter != never {
			archive += " ; arch_delay: " + Delay(c.ArchiveAfter)
		}
		archive += minSize(c)
	}
	if c.Trash != "" {
		trash = Rule(c.Trash).MooseFS() + " ; min_trashretention: " + Delay(c.TrashMin)
	}
	lines := []string{"name: " + output.Printable(name)}
	if number > 0 {
		lines = append(lines, fmt.Sprint("classid: ", number))
	}
	return strings.Join(append(lines,
		"priority: 0 ; export_group: 0",
		fmt.Sprintf("admin_only: %s ; labels_mode: %s ; arch_mode: %s",
			UpperYesOrNo(c.AdminOnly), ModeOf(c).MooseFS(), archiveLetters(c)),
		"create_labels: "+write, "keep_labels: "+Rule(c.Keep).MooseFS(), "arch_labels: "+archive, "trash_labels: "+trash,
	), "\n\t") + "\n"
}

// UpperYesOrNo writes a truth value as MooseFS does.
func UpperYesOrNo(is bool) string {
	if is {
		return "YES"
	}
	return "NO"
}

// Delay writes seconds as MooseFS does, in days and hours, if they are whole hours.
func Delay(seconds uint32) string {
	days, hours := seconds/86400, seconds%86400/3600
	switch {
	case seconds%3600 != 0 || days == 0:
		return attrs.TrashTime.Text(seconds)
	case hours == 0:
		return fmt.Sprintf("%dd", days)
	}
	return fmt.Sprintf("%dd %dh", days, hours)
}

// ArchiveDelay writes the delay of a class as MooseFS does, to which 0 means never.
func ArchiveDelay(c *wire.ClassSpec) string {
	if c.ArchiveAfter == never {
		return Delay(0)
	}
	return Delay(c.ArchiveAfter)
}

func minSize(c *wire.ClassSpec) string {
	if c.ArchiveMinSize == 0 {
		return ""
	}
	return fmt.Sprint(" ; arch_min_size: ", c.ArchiveMinSize)
}

// archiveLetters is the reverse of archiveMode.
func archiveLetters(c *wire.ClassSpec) string {
	if c.Archive != "" && c.ArchiveAfter == 0 {
		return "F"
	}
	letters := ""
	for _, name := range []string{"atime", "mtime", "ctime"} {
		if strings.Contains(cmp.Or(c.ArchiveBy, "mtime"), name) {
			letters += strings.ToUpper(name[:1])
		}
	}
	if c.Reversible {
		letters += "R"
	}
	return letters
}

// Entry is one class of a file that is imported.
type Entry struct {
	Name    string
	Update  wire.ClassUpdate // with every field set
	Dropped []string         // what MooseFS has of the class, and Varve has not
	Err     error            // why it cannot be imported
}

// listed is a class of a listing before its fields are interpreted.
type listed struct {
	name   string
	line   int
	fields [][2]string
}

// line3 matches the name and the fields of a class of MooseFS 3.
var line3 = regexp.MustCompile(`^(.+) : \d(?:->\d){0,2} ; (admin_only:.*)$`)

// parseListing reads the classes of either version.
func parseListing(text string) ([]Entry, error) {
	var all []listed
	for i, line := range strings.Split(text, "\n") {
		line = strings.TrimSpace(line)
		if m := line3.FindStringSubmatch(line); m != nil {
			all, line = append(all, listed{name: m[1], line: i + 1}), m[2]
		} else if name, ok := strings.CutPrefix(line, "name:"); ok {
			all = append(all, listed{name: strings.TrimSpace(name), line: i + 1})
			continue
		} else if line == "" || line[0] == '#' {
			continue
		}
		if len(all) == 0 || !strings.Contains(line, ":") {
			return nil, fmt.Errorf("line %d: %.60q is no part of a class; expected is what 'mfslistsclass -l' or "+
				"'varve class list --json' prints", i+1, line)
		}
		fields := strings.Split(line, " ; ")
		if strings.HasPrefix(line, "description:") {
			fields = []string{line}
		}
		last := &all[len(all)-1]
		for _, field := range fields {
			key, value, _ := strings.Cut(field, ":")
			last.fields = append(last.fields, [2]string{strings.TrimSpace(key), strings.TrimSpace(value)})
		}
	}
	entries := make([]Entry, len(all))
	for i, c := range all {
		entries[i].Name = c.name
		if err := entries[i].read(c.fields); err != nil {
			entries[i].Err = fmt.Errorf("line %d: %w", c.line, err)
		}
	}
	return entries, nil
}

// read interprets the fields of a class.
func (e *Entry) read(fields [][2]string) error {
	var u wire.ClassUpdate
	var letters *string
	labels := func(text string) (string, error) {
		if strings.HasPrefix(text, "not defined") {
			return "-", nil
		}
		return text, nil
	}
	setters := map[string]func(string) error{
		"admin_only": Into(&u.AdminOnly, YesOrNo), "mode": Into(&u.Mode, Mode), "labels_mode": Into(&u.Mode, Mode),
		"create_labels": Into(&u.Write, labels), "keep_labels": Into(&u.Keep, labels),
		"arch_labels": Into(&u.Archive, labels), "trash_labels": Into(&u.Trash, labels),
		"arch_mode": Into(&letters, Text), "arch_min_size": Into(&u.ArchiveMinSize, Size),
		"arch_delay": Into(&u.ArchiveAfter, Seconds(time.Hour)), "min_trashretention": Into(&u.TrashMin, Seconds(time.Hour)),
	}
	for _, field := range fields {
		switch key, value := field[0], field[1]; key {
		case "classid":
		case "priority", "export_group", "description":
			if value != "0" && value != "" {
				e.Dropped = append(e.Dropped, key)
			}
		default:
			set, known := setters[key]
			if !known {
				return fmt.Errorf("%.40q is no field of a class", key)
			}
			if err := set(value); err != nil {
				return fmt.Errorf("%s: %w", key, err)
			}
		}
	}
	if u.Keep == nil {
		return errors.New("keep_labels is missing")
	}
	if err := ParseRules(&u, class.ParseMooseFS); err != nil {
		return err
	}
	if err := Archiving(&u, new(valueOr(u.ArchiveAfter, 0)), new(valueOr(letters, "M"))); err != nil {
		return err
	}
	spec := wire.ClassSpec{
		Write: valueOr(u.Write, ""), Keep: *u.Keep, Archive: valueOr(u.Archive, ""), Trash: valueOr(u.Trash, ""),
		Mode: valueOr(u.Mode, ""), AdminOnly: valueOr(u.AdminOnly, false), TrashMin: valueOr(u.TrashMin, 0),
		ArchiveAfter: *u.ArchiveAfter, ArchiveBy: *u.ArchiveBy, Reversible: *u.Reversible,
		ArchiveMinSize: valueOr(u.ArchiveMinSize, 0),
	}
	if spec.Write == spec.Keep { // MooseFS 3 prints it in any case
		spec.Write = ""
	}
	if spec.Archive == "" { // its delay is not listed; an archive that is added later must not apply at once
		spec.ArchiveAfter = 86400
	}
	e.Update = updateTo(spec)
	return nil
}

func valueOr[T any](p *T, otherwise T) T {
	if p == nil {
		return otherwise
	}
	return *p
}

// updateTo returns the update that makes any class the given one.
func updateTo(c wire.ClassSpec) wire.ClassUpdate {
	return wire.ClassUpdate{
		Write: &c.Write, Keep: &c.Keep, Archive: &c.Archive, Trash: &c.Trash, Mode: new(cmp.Or(c.Mode, "standard")),
		AdminOnly: &c.AdminOnly, ArchiveAfter: &c.ArchiveAfter, ArchiveBy: new(cmp.Or(c.ArchiveBy, "mtime")),
		ArchiveMinSize: &c.ArchiveMinSize, Reversible: &c.Reversible, TrashMin: &c.TrashMin,
	}
}
