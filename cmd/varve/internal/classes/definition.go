package classes

import (
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/pflag"
	"github.com/varvefs/varve/cmd/varve/internal/moment"
	"github.com/varvefs/varve/conf"
	"github.com/varvefs/varve/internal/data/class"
	"github.com/varvefs/varve/wire"
)

// definition is what the flags of create and change say about a class.
type definition struct {
	wire.ClassUpdate // with the expressions as typed
}

func (d *definition) addFlags(f *pflag.FlagSet) {
	f.FuncP("write", "C", "the `rule` for a chunk while it is first written; -: that of keep", Into(&d.Write, Text))
	f.FuncP("keep", "K", "the `rule` for chunks afterwards", Into(&d.Keep, Text))
	f.FuncP("archive", "A", "the `rule` for archived files; -: none", Into(&d.Archive, Text))
	f.FuncP("trash", "T", "the `rule` for files in the trash; -: that of archive or keep", Into(&d.Trash, Text))
	f.Func("mode", "the `mode` when the right chunkservers are full or absent: standard takes others, loose does so "+
		"even if they are only busy, strict never does", Into(&d.Mode, Mode))
	f.Func("archive-after", "archive files of this `age`, such as 30d (a new class: 1d); never: only by hand",
		Into(&d.ArchiveAfter, archiveAge))
	f.Func("archive-by", "the `times` by which a file ages, of mtime (a new class), ctime, atime; the latest counts",
		Into(&d.ArchiveBy, fileTimes))
	f.Func("archive-min-size", "do not archive shorter files than this `size`", Into(&d.ArchiveMinSize, Size))
	f.BoolFunc("reversible", "an archived file that is young again returns to keep; =false: it does not",
		Into(&d.Reversible, YesOrNo))
	f.Func("trash-min", "the rule of trash is for files with at least this trash `time`", Into(&d.TrashMin, age))
	f.BoolFunc("admin-only", "only root may give the class to a file, or take it away; =false: owners may",
		Into(&d.AdminOnly, YesOrNo))
}

// update checks the definition. words is the rule for keep, which the shell may have split.
func (d *definition) update(action string, words []string) (wire.ClassUpdate, error) {
	u := d.ClassUpdate
	if len(words) > 0 {
		if u.Keep != nil {
			return u, errors.New("the rule for keep is given twice: behind the name, and with --keep")
		}
		u.Keep = new(strings.Join(words, " "))
	}
	aging := u.ArchiveAfter != nil || u.ArchiveBy != nil || u.ArchiveMinSize != nil || u.Reversible != nil
	switch create := action == wire.ClassCreate; {
	case create && u.Keep == nil:
		return u, errors.New("a class needs a rule: for example 'varve class create fast 2ssd'")
	case create && aging && u.Archive == nil:
		return u, errors.New("the options of archiving need --archive RULE, which says where archived files go")
	case create && u.TrashMin != nil && u.Trash == nil:
		return u, errors.New("--trash-min needs --trash RULE")
	case u == wire.ClassUpdate{}:
		return u, errors.New("nothing is to be changed; give a rule, or options such as --mode strict")
	}
	return u, ParseRules(&u, class.Parse)
}

// ParseRules replaces the expressions of an update by their canonical text. An error shows the place on two more lines.
func ParseRules(u *wire.ClassUpdate, parse func(string) (*class.Rule, error)) error {
	for _, state := range []struct {
		name string
		text **string
	}{
		{wire.StateWrite, &u.Write}, {wire.StateKeep, &u.Keep}, {wire.StateArchive, &u.Archive}, {wire.StateTrash, &u.Trash},
	} {
		if *state.text == nil {
			continue
		}
		if state.name != wire.StateKeep && class.Undefined(**state.text) {
			*state.text = new("")
			continue
		}
		rule, err := parse(**state.text)
		if wrong, ok := errors.AsType[*class.SyntaxError](err); ok {
			return fmt.Errorf("the rule for %s: %s\n%s", state.name, wrong.Reason, wrong.Caret())
		} else if err != nil {
			return err
		}
		*state.text = new(rule.String())
	}
	return nil
}

// Into returns the function of a flag that sets a field of an update. The flag may be given only once.
func Into[T any](field **T, parse func(string) (T, error)) func(string) error {
	return func(text string) error {
		if *field != nil {
			return errors.New("it is given twice")
		}
		value, err := parse(strings.TrimSpace(text))
		*field = &value
		return err
	}
}

// Text is the parser for Into that takes any text.
func Text(text string) (string, error) { return text, nil }

// Mode reads a mode.
func Mode(text string) (string, error) {
	mode, err := class.ParseMode(text)
	return mode.String(), err
}

// Size reads a number of bytes.
func Size(text string) (uint64, error) {
	size, err := conf.ParseSize(text)
	return uint64(size), err
}

// YesOrNo reads a truth value as Go and MooseFS write it.
func YesOrNo(text string) (bool, error) {
	switch strings.ToLower(text) {
	case "1", "y", "yes", "true":
		return true, nil
	case "0", "n", "no", "false":
		return false, nil
	}
	return false, fmt.Errorf("%q is neither yes nor no", text)
}

// Seconds returns the parser of a time in which a number alone is in the given unit.
func Seconds(unit time.Duration) func(string) (uint32, error) {
	return func(text string) (uint32, error) {
		n, err := strconv.ParseFloat(text, 64)
		seconds := n * unit.Seconds()
		if err != nil || !(n >= 0) {
			d, err := moment.ParseSpan(text)
			if err != nil {
				return 0, err
			}
			seconds = time.Duration(d).Seconds()
		}
		if seconds > math.MaxUint32 {
			return 0, fmt.Errorf("%q is too long: the longest time is %d days", text, math.MaxUint32/86400)
		}
		return uint32(math.Ceil(seconds)), nil
	}
}

// age reads a time that must have a unit: MooseFS 3 means days by a number, MooseFS 4 hours, and settings seconds.
func age(text string) (uint32, error) {
	if n, err := strconv.ParseFloat(text, 64); err == nil && n > 0 {
		return 0, fmt.Errorf("a unit is missing: write for example %sd or %[1]sh", text)
	}
	return Seconds(time.Second)(text)
}

// never is the ArchiveAfter of a class that archives only by hand. It is 136 years, which masters of all versions take.
const never uint32 = math.MaxUint32

func archiveAge(text string) (uint32, error) {
	if strings.EqualFold(text, "never") {
		return never, nil
	}
	return age(text)
}

// fileTimes reads a list of the times that a file has.
func fileTimes(text string) (string, error) {
	times := strings.Fields(strings.ToLower(strings.ReplaceAll(text, ",", " ")))
	valid := len(times) > 0
	for _, name := range times {
		valid = valid && (name == "mtime" || name == "ctime" || name == "atime")
	}
	if !valid {
		return "", errors.New("write mtime, ctime, atime, or several with commas")
	}
	return strings.Join(times, ","), nil
}

// Archiving applies MooseFS's delay in seconds and its letters for the way of archiving; nil: not given. There a delay
// of 0 means that age neither archives a file nor brings it back, and only the mode F means at once.
func Archiving(u *wire.ClassUpdate, delay *uint32, letters *string) (err error) {
	byHand := delay != nil && *delay == 0
	if u.ArchiveAfter = delay; byHand {
		u.ArchiveAfter = new(never)
	}
	if letters != nil {
		err = archiveMode(u, *letters)
	}
	if byHand {
		u.Reversible = new(false)
	}
	return err
}

func archiveMode(u *wire.ClassUpdate, letters string) error {
	upper := strings.ToUpper(strings.NewReplacer(",", "", " ", "").Replace(letters))
	switch upper {
	case "F":
		u.ArchiveAfter, upper = new(uint32(0)), "M"
	case "P": // Varve archives whole files
		upper = "M"
	}
	var times []string
	for _, name := range []string{"mtime", "ctime", "atime"} {
		if strings.Contains(upper, strings.ToUpper(name[:1])) {
			times = append(times, name)
		}
	}
	if len(times) == 0 || strings.Trim(upper, "AMCR") != "" {
		return fmt.Errorf("%q is no archive mode: it has one or more of A, M and C, and perhaps R; or is F or P", letters)
	}
	u.ArchiveBy, u.Reversible = new(strings.Join(times, ",")), new(strings.Contains(upper, "R"))
	return nil
}
