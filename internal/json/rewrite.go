package json

import "reflect"

// rewriter replaces all strings of a value that encoding/json looks at.
type rewriter struct {
	text  func(string) string
	raw   func([]byte) []byte // for a RawMessage
	clone bool                // leave alone what the value points to, and point to a copy
}

// rewrite changes v, which is settable.
func (r rewriter) rewrite(v reflect.Value) {
	switch v.Kind() {
	case reflect.String:
		v.SetString(r.text(v.String()))
	case reflect.Struct:
		r.fields(v)
	case reflect.Array:
		for i := range v.Len() {
			r.rewrite(v.Index(i))
		}
	case reflect.Slice:
		r.elements(v)
	case reflect.Map:
		r.entries(v)
	case reflect.Interface:
		if !v.IsNil() {
			v.Set(r.rewritten(v.Elem()))
		}
	case reflect.Pointer:
		switch {
		case v.IsNil():
		case r.clone:
			v.Set(r.rewritten(v.Elem()).Addr())
		default:
			r.rewrite(v.Elem())
		}
	}
}

// rewritten is a changed copy of v.
func (r rewriter) rewritten(v reflect.Value) reflect.Value {
	c := reflect.New(v.Type()).Elem()
	c.Set(v)
	r.rewrite(c)
	return c
}

func (r rewriter) fields(v reflect.Value) {
	for i := range v.NumField() {
		switch f := v.Type().Field(i); {
		case f.Tag.Get("json") == "-":
		case f.IsExported():
			r.rewrite(v.Field(i))
		case f.Anonymous: // its exported fields count, but reflect does not let it be set
			r.rewrite(reflect.NewAt(f.Type, v.Field(i).Addr().UnsafePointer()).Elem())
		}
	}
}

func (r rewriter) elements(v reflect.Value) {
	switch kind := v.Type().Elem().Kind(); {
	case v.Len() == 0:
	case v.Type() == reflect.TypeFor[RawMessage]():
		v.SetBytes(r.raw(v.Bytes()))
	case kind >= reflect.Bool && kind <= reflect.Float64:
	default:
		if r.clone {
			v.Set(reflect.AppendSlice(reflect.MakeSlice(v.Type(), 0, v.Len()), v))
		}
		for i := range v.Len() {
			r.rewrite(v.Index(i))
		}
	}
}

func (r rewriter) entries(v reflect.Value) {
	if v.Len() == 0 {
		return
	}
	changed := reflect.MakeMapWithSize(v.Type(), v.Len())
	for key, value := range v.Seq2() {
		changed.SetMapIndex(r.rewritten(key), r.rewritten(value))
	}
	if r.clone {
		v.Set(changed)
		return
	}
	v.Clear()
	for key, value := range changed.Seq2() {
		v.SetMapIndex(key, value)
	}
}
