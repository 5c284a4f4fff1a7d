package exports

import (
	"errors"
	"fmt"
	"math"
	"regexp"
	"strconv"
	"strings"

	"github.com/varvefs/varve/internal/security/auth"
)

// option describes one option of an export line.
type option struct {
	valued bool // the option is written NAME=VALUE
	meta   bool // the option also applies to MetaPath
	set    func(f *file, d *draft, value string) error
}

func flag(meta bool, set func(*draft)) option {
	return option{meta: meta, set: func(_ *file, d *draft, _ string) error { set(d); return nil }}
}

// value makes an option that parses its value into a field.
func value[T any](parse func(string) (T, error), field func(*draft) *T) option {
	return option{valued: true, set: func(_ *file, d *draft, text string) error {
		v, err := parse(text)
		if err != nil {
			return fmt.Errorf("%.64q: %w", text, err)
		}
		*field(d) = v
		return nil
	}}
}

// ignored makes an option of MooseFS that Varve accepts with a warning, and ignores.
func ignored(valued bool, warning string) option {
	return option{valued: valued, meta: true, set: func(f *file, _ *draft, _ string) error {
		f.warn(warning)
		return nil
	}}
}

func minTrash(d *draft) *uint32 { return &d.Limits.MinTrash }
func maxTrash(d *draft) *uint32 { return &d.Limits.MaxTrash }

var options = map[string]option{
	"ro":                flag(true, func(d *draft) { d.ReadOnly = true }),
	"readonly":          flag(true, func(d *draft) { d.ReadOnly = true }),
	"rw":                flag(true, func(d *draft) { d.ReadOnly = false }),
	"readwrite":         flag(true, func(d *draft) { d.ReadOnly = false }),
	"dynamicip":         flag(true, func(d *draft) { d.DynamicIP = true }),
	"alldirs":           flag(false, func(d *draft) { d.AllDirs = true }),
	"admin":             flag(false, func(d *draft) { d.Admin = true }),
	"canchangequota":    flag(false, func(d *draft) { d.Admin = true }),
	"maproot":           {valued: true, set: setMapRoot},
	"mapall":            {valued: true, set: setMapAll},
	"password":          {valued: true, meta: true, set: setPassword},
	"md5pass":           {valued: true, meta: true, set: setMD5},
	"disable":           {valued: true, set: setDisabled},
	"sclassgroups":      {valued: true, set: setClassGroups},
	"umask":             value(parseUmask, func(d *draft) *uint32 { return &d.Limits.Umask }),
	"mingoal":           value(parseGoal, func(d *draft) *uint8 { return &d.Limits.MinGoal }),
	"maxgoal":           value(parseGoal, func(d *draft) *uint8 { return &d.Limits.MaxGoal }),
	"mintrashtime":      value(parseTime(1), minTrash),
	"maxtrashtime":      value(parseTime(1), maxTrash),
	"mintrashretention": value(parseTime(hour), minTrash),
	"maxtrashretention": value(parseTime(hour), maxTrash),
	"minversion":        ignored(true, "minversion has no effect: it counts versions of MooseFS"),
	"ignoregid":         ignored(false, "ignoregid has no effect: all groups of a user always count"),
}

// options parses the options of a line into d.
func (f *file) options(d *draft, text string) error {
	afterPassword := false
	for word := range strings.SplitSeq(text, ",") {
		if word = strings.TrimSpace(word); word == "" {
			continue
		}
		name, value, valued := strings.Cut(word, "=")
		o, known := options[name]
		secret := name == "password"
		switch {
		case !known && afterPassword:
			return errors.New("what follows the password is no option; for a password with a comma, give md5pass=")
		case !secret && strings.Contains(word, "#"):
			return errors.New("a comment needs a line of its own; MooseFS takes this one for a part of the options")
		case !known:
			return unknownOption(name)
		case o.valued && !valued:
			return fmt.Errorf("%s needs a value: %[1]s=...", name)
		case valued && !o.valued:
			return fmt.Errorf("%s takes no value", name)
		case !secret && strings.Contains(value, "="):
			return fmt.Errorf("a comma is missing behind the value of %s", name)
		case d.Path == MetaPath && !o.meta:
			f.warn(name + " has no effect for the removed files (.)")
		default:
			if err := o.set(f, d, value); err != nil {
				return fmt.Errorf("%s: %w", name, err)
			}
		}
		afterPassword = secret
	}
	switch has := &d.Limits; {
	case has.MinGoal > has.MaxGoal:
		return errors.New("mingoal is greater than maxgoal")
	case has.MinTrash > has.MaxTrash:
		return errors.New("the least trash time is greater than the greatest")
	}
	return nil
}

func unknownOption(name string) error {
	first, _ := field(name)
	if _, known := options[first]; known {
		return fmt.Errorf("a blank follows %s; options have commas between them, and paths have no blanks", first)
	}
	if _, known := options[strings.ToLower(first)]; known {
		return fmt.Errorf("write %s in small letters; MooseFS passes over it like this", first)
	}
	return fmt.Errorf("the option %.32q is unknown; MooseFS passes over it: correct it, or take it out", first)
}

func setMapRoot(f *file, d *draft, text string) (err error) {
	d.Root, err = f.Owner(text)
	d.rootNamed = true
	return err
}

func setMapAll(f *file, d *draft, text string) error {
	u, err := f.Owner(text)
	d.Others = &u
	return err
}

func setPassword(f *file, d *draft, text string) error {
	if strings.ContainsAny(text, " \t") {
		f.warn("the password goes on behind a blank, up to the next comma or the end of the line")
	}
	if text == "" {
		f.warn("the password is empty")
	}
	d.Password = f.Verifier(PasswordOf(text))
	return nil
}

func setMD5(f *file, d *draft, text string) error {
	p, err := ParseMD5(text)
	if err == nil {
		d.Password = f.Verifier(p)
	}
	return err
}

func setDisabled(_ *file, d *draft, text string) error {
	for name := range strings.SplitSeq(text, ":") {
		name = strings.TrimSpace(name)
		op := auth.OperationNamed(name)
		if op == 0 && name != "" {
			return fmt.Errorf("%.32q is none of %s", name, strings.Join(auth.AllOperations.Names(), " "))
		}
		d.Limits.Disabled |= op
	}
	return nil
}

func setClassGroups(f *file, d *draft, text string) error {
	if text == "-" {
		d.Limits.Disabled |= auth.Setsclass
		return nil
	}
	f.warn("sclassgroups has no effect: classes have no groups; use mingoal and maxgoal, and admin-only classes")
	return nil
}

func parseUmask(text string) (uint32, error) {
	n, err := strconv.ParseUint(text, 8, 9)
	if err != nil {
		return 0, errors.New("write it in octal, as 0022")
	}
	return uint32(n), nil
}

func parseGoal(text string) (uint8, error) {
	if len(text) != 1 || text[0] < '1' || text[0] > '9' {
		return 0, errors.New("a goal is 1 to 9")
	}
	return text[0] - '0', nil
}

const hour = 3600

// The units of a time, in the order of timeForm.
const unitLetters = "wdhms"

var (
	unitSeconds = [...]uint32{7 * 24 * hour, 24 * hour, hour, 60, 1}
	timeForm    = regexp.MustCompile(
		`^(?i)(?:([\d.]+)w *)?(?:([\d.]+)d *)?(?:([\d.]+)h *)?(?:([\d.]+)m *)?(?:([\d.]+)s)?$|^([\d.]+)$`)
)

// parseTime returns a parser of durations, in seconds. A number without a unit is multiplied by bare.
func parseTime(bare uint32) func(string) (uint32, error) {
	return func(text string) (uint32, error) {
		wrong := errors.New("write a time as 2w, 1d12h or 30m, with the greater units first")
		parts := timeForm.FindStringSubmatch(text)
		if parts == nil || text == "" {
			return 0, wrong
		}
		var sum float64
		for i, unit := range append(unitSeconds[:], bare) {
			n, err := strconv.ParseFloat(parts[i+1], 64)
			if err != nil && parts[i+1] != "" {
				return 0, wrong
			}
			sum += n * float64(unit)
		}
		if sum > math.MaxUint32 {
			return 0, errors.New("that is more than 136 years")
		}
		return uint32(math.Round(sum)), nil
	}
}

// FormatTime writes seconds as a file may have them.
func FormatTime(seconds uint32) (text string) {
	for i, unit := range unitSeconds {
		if seconds >= unit || unit == 1 && text == "" {
			text += fmt.Sprintf("%d%c", seconds/unit, unitLetters[i])
			seconds %= unit
		}
	}
	return text
}
