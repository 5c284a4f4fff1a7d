package conf

import (
	"encoding"
	"fmt"
	"net/netip"
	"reflect"
	"slices"
	"strconv"
	"strings"
)

// Setting is one line of the table. It is a pflag.Value.
type Setting struct {
	Section string
	Key     string
	Default string
	Check   string
	Help    string
	value   reflect.Value
}

// Env is the name of the setting's environment variable.
func (s *Setting) Env() string {
	return "VARVE_" + strings.ToUpper(s.Section+"_"+strings.ReplaceAll(s.Key, "-", "_"))
}

// Settings lists the settings of the section of f, in the order of the struct.
// An empty section means all.
func (f *File) Settings(section string) []*Setting {
	var all []*Setting
	v := reflect.ValueOf(f).Elem()
	for i := range v.NumField() {
		name := v.Type().Field(i).Tag.Get("toml")
		if section != "" && name != section {
			continue
		}
		for j := range v.Field(i).NumField() {
			tag := v.Field(i).Type().Field(j).Tag
			all = append(all, &Setting{
				Section: name,
				Key:     tag.Get("toml"),
				Default: tag.Get("default"),
				Check:   tag.Get("check"),
				Help:    tag.Get("help"),
				value:   v.Field(i).Field(j),
			})
		}
	}
	return all
}

// sections lists the names of the sections.
func (f *File) sections() []string {
	var names []string
	for _, s := range f.Settings("") {
		if !slices.Contains(names, s.Section) {
			names = append(names, s.Section)
		}
	}
	return names
}

// Set reads text into the setting and checks it. Files, environment and flags all
// end here.
func (s *Setting) Set(text string) error {
	var err error
	switch p := s.value.Addr().Interface().(type) {
	case encoding.TextUnmarshaler:
		err = p.UnmarshalText([]byte(text))
	case *string:
		*p = text
	case *[]string:
		*p = nil
		for _, part := range strings.Split(text, ",") {
			if part = strings.TrimSpace(part); part != "" {
				*p = append(*p, part)
			}
		}
	case *int:
		if *p, err = strconv.Atoi(strings.TrimSpace(text)); err != nil {
			err = fmt.Errorf("%q is not a whole number", text)
		}
	case *bool:
		*p, err = parseBool(text)
	default:
		panic(fmt.Sprintf("BUG: setting %s.%s has type %T", s.Section, s.Key, p))
	}
	if err == nil {
		err = s.Validate()
	}
	return err
}

func parseBool(text string) (bool, error) {
	word := strings.ToLower(strings.TrimSpace(text))
	switch word {
	case "yes", "on":
		return true, nil
	case "no", "off":
		return false, nil
	}
	v, err := strconv.ParseBool(word)
	if err != nil {
		return false, fmt.Errorf("%q is neither true nor false", text)
	}
	return v, nil
}

// String is the present value as Set would read it.
func (s *Setting) String() string {
	if !s.value.IsValid() {
		return ""
	}
	if l, ok := s.value.Interface().([]string); ok {
		return strings.Join(l, ",")
	}
	return fmt.Sprint(s.value.Interface())
}

// Type names the kind of value in help texts.
func (s *Setting) Type() string {
	switch s.value.Interface().(type) {
	case Size:
		return "size"
	case Duration:
		return "duration"
	case Addr:
		return "host:port"
	case []string:
		return "list"
	}
	return s.value.Kind().String()
}

// Validate applies the setting's check: "a|b|c" one of these words, "1..9" a
// range of whole numbers, "8MiB.." a least size, "1s..1h" a range of durations,
// "0,1s..1h" such a range or 0, "addrs PORT" a list of HOST:PORT, in which it puts
// the port where there is none, "voters" one of NUMBER=HOST:PORT, "prefixes" one of ADDRESS/BITS, "networks" one
// of subnets.
func (s *Setting) Validate() error {
	switch {
	case s.Check == "":
		return nil
	case strings.HasPrefix(s.Check, "addrs "):
		list := s.value.Addr().Interface().(*[]string)
		full, err := ParseAddresses(strings.Join(*list, ","), strings.TrimPrefix(s.Check, "addrs "))
		if err == nil {
			*list = full
		}
		return err
	case s.Check == "voters":
		_, err := ParseVoters(s.value.Interface().([]string))
		return err
	case s.Check == "networks":
		list := s.value.Addr().Interface().(*[]string)
		var subnets []string
		for text := range strings.FieldsSeq(strings.ReplaceAll(strings.Join(*list, " "), ",", " ")) {
			if p, err := netip.ParsePrefix(text); err != nil || p.IsSingleIP() {
				return fmt.Errorf("%q is not a subnet; write for example 10.1.0.0/16 or fd00:1::/64", text)
			}
			subnets = append(subnets, text)
		}
		*list = append((*list)[:0:0], subnets...)
		return nil
	case s.Check == "prefixes":
		for _, a := range s.value.Interface().([]string) {
			if _, err := netip.ParsePrefix(a); err != nil {
				return fmt.Errorf("%q is not ADDRESS/BITS; write for example 10.0.0.10/32", a)
			}
		}
		return nil
	case strings.Contains(s.Check, "|"):
		for _, w := range strings.Split(s.Check, "|") {
			if w == s.String() {
				return nil
			}
		}
		return fmt.Errorf("%q is not one of %s", s.String(), strings.ReplaceAll(s.Check, "|", ", "))
	}
	return s.validateRange()
}

func (s *Setting) validateRange() error {
	span, orZero := strings.CutPrefix(s.Check, "0,")
	v := s.value.Int()
	if orZero && v == 0 {
		return nil
	}
	low, high, _ := strings.Cut(span, "..")
	plain := "" // how a number without a unit was read
	limit := func(text string) (int64, bool) {
		n, err := ParseSize(text)
		return int64(n), err == nil
	}
	switch s.value.Interface().(type) {
	case Size:
		plain = "; a number without a unit is bytes"
	case Duration:
		plain = "; a number without a unit is seconds"
		limit = func(text string) (int64, bool) {
			d, err := ParseDuration(text)
			return int64(d), err == nil
		}
	}
	if n, ok := limit(low); ok && v < n {
		return fmt.Errorf("%s is less than %s%s", s, low, plain)
	}
	if n, ok := limit(high); ok && v > n {
		return fmt.Errorf("%s is more than %s%s", s, high, plain)
	}
	return nil
}
