package conf

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/pelletier/go-toml/v2"
	"github.com/pelletier/go-toml/v2/unstable"
)

// read takes over what a TOML file sets. Every value goes through Setting.Set as
// text, so that a file means the same as the environment and the flags.
func (f *File) read(name string) error {
	text, err := ReadText(name)
	if err != nil {
		return fmt.Errorf("read the configuration: %w", err)
	}
	var document map[string]any
	if err := toml.Unmarshal([]byte(text), &document); err != nil {
		var decode *toml.DecodeError
		if errors.As(err, &decode) {
			row, _ := decode.Position()
			if why := typographic(strings.Split(text, "\n")[row-1]); why != "" {
				return fmt.Errorf("%s:%d: %s", name, row, why)
			}
			return fmt.Errorf("%s:%d: %s", name, row, strings.TrimPrefix(decode.Error(), "toml: "))
		}
		return fmt.Errorf("%s: %w", name, err)
	}
	for _, section := range slices.Sorted(maps.Keys(document)) {
		known := f.Settings(strings.ToLower(section))
		values, isTable := document[section].(map[string]any)
		if section == "" || len(known) == 0 || !isTable {
			return fmt.Errorf("%s:%d: unknown key %q; the sections are %s", name, line(text, section), section, strings.Join(f.sections(), ", "))
		}
		for _, key := range slices.Sorted(maps.Keys(values)) {
			path := section + "." + key
			i := slices.IndexFunc(known, func(s *Setting) bool { return strings.EqualFold(s.Key, key) })
			if i < 0 {
				return fmt.Errorf("%s:%d: unknown key %q; the keys of [%s] are %s", name, line(text, section, key), path, section, keys(known))
			}
			if err := known[i].setTOML(values[key]); err != nil {
				return fmt.Errorf("%s:%d: %s: %w", name, line(text, section, key), path, err)
			}
		}
	}
	return nil
}

func keys(settings []*Setting) string {
	names := make([]string, len(settings))
	for i, s := range settings {
		names[i] = s.Key
	}
	return strings.Join(names, ", ")
}

// setTOML is Set of a value as the TOML decoder gives it.
func (s *Setting) setTOML(value any) error {
	switch s.value.Interface().(type) {
	case string, []string, Addr:
		switch v := value.(type) {
		case string:
			return s.Set(v)
		case []any:
			return s.setList(v)
		}
		if strings.Contains(s.Check, "|") {
			return fmt.Errorf(`%v is not one of "%s"`, value, strings.ReplaceAll(s.Check, "|", `", "`))
		}
		return fmt.Errorf("%v is not text; write it in quotes", value)
	}
	switch v := value.(type) {
	case string:
		return s.Set(v)
	case int64, bool:
		return s.Set(fmt.Sprint(v))
	case float64:
		return s.Set(strconv.FormatFloat(v, 'f', -1, 64))
	}
	return fmt.Errorf("%v is not a %s", value, s.Type())
}

// setList sets a list whose elements may have commas.
func (s *Setting) setList(values []any) error {
	list, ok := s.value.Addr().Interface().(*[]string)
	if !ok {
		return fmt.Errorf("%v is a list; write one value", values)
	}
	*list = nil
	for _, v := range values {
		text, ok := v.(string)
		if !ok {
			return fmt.Errorf("%v is not text; write it in quotes", v)
		}
		*list = append(*list, text)
	}
	return s.Validate()
}

// line finds where a document has a key, or the first part of it.
func line(document string, path ...string) int {
	p := unstable.Parser{}
	p.Reset([]byte(document))
	var table []string
	for p.NextExpression() {
		e := p.Expression()
		var names []string
		row := 0
		for k := e.Key(); k.Next(); {
			names = append(names, string(k.Node().Data))
			if row == 0 {
				row = p.Shape(k.Node().Raw).Start.Line
			}
		}
		if e.Kind != unstable.KeyValue {
			table = names
		} else {
			names = slices.Concat(table, names)
		}
		n := min(len(names), len(path))
		if slices.Equal(names[:n], path[:n]) && (e.Kind == unstable.KeyValue || n == len(path)) {
			return row
		}
	}
	return 1
}
