// Package json is encoding/json for strings that need not be UTF-8, as file names and paths. All packages of the
// product use it in place of encoding/json, which turns every invalid byte into U+FFFD and so two names into one.
//
// A byte 0xNN that is not part of valid UTF-8 is written as the lone surrogate \udcNN and read back as that byte: the
// "surrogateescape" of Python (PEP 383). Valid UTF-8 has no surrogates, so its JSON is that of encoding/json, byte for
// byte; a reader that does not know the convention gets U+FFFD, as it would from encoding/json.
//
// The package has no state. A value or text without such bytes costs one scan of the text more.
package json

import (
	"bytes"
	"encoding/json"
	"io"
	"reflect"
	"unicode/utf8"
)

// The types of encoding/json that callers name.
type (
	RawMessage = json.RawMessage
	Number     = json.Number
)

// Marshal is that of encoding/json, but keeps the bytes of all strings and map keys. It does not change v.
func Marshal(v any) ([]byte, error) {
	text, err := json.Marshal(v)
	if err != nil || !bytes.Contains(text, []byte(`\ufffd`)) && !bytes.Contains(text, []byte(string(utf8.RuneError))) {
		return text, err
	}
	rewriter{text: escapeString, raw: escapeJSON, clone: true}.rewrite(reflect.ValueOf(&v).Elem())
	if text, err = json.Marshal(v); err != nil {
		return nil, err
	}
	return unescapeJSON(text), nil
}

// MarshalIndent is Marshal with the layout of encoding/json's Indent.
func MarshalIndent(v any, prefix, indent string) ([]byte, error) {
	text, err := Marshal(v)
	if err != nil {
		return nil, err
	}
	var out bytes.Buffer
	err = json.Indent(&out, text, prefix, indent)
	return out.Bytes(), err
}

// Unmarshal is that of encoding/json, but reads what Marshal has written of bytes that are not UTF-8.
func Unmarshal(text []byte, to any) error {
	v := reflect.ValueOf(to)
	if !mayHaveSurrogates(text) || v.Kind() != reflect.Pointer || v.IsNil() {
		return json.Unmarshal(text, to)
	}
	rewriter{text: escapeString, raw: escapeJSON}.rewrite(v.Elem()) // the fields that text does not set
	defer rewriter{text: unescapeString, raw: unescapeJSON}.rewrite(v.Elem())
	return json.Unmarshal(escapeJSON(text), to)
}

// Encoder writes values as Marshal does, each with a newline.
type Encoder struct {
	w              io.Writer
	prefix, indent string
}

// NewEncoder returns an Encoder that writes to w.
func NewEncoder(w io.Writer) *Encoder { return &Encoder{w: w} }

// SetIndent makes the Encoder write as MarshalIndent does.
func (e *Encoder) SetIndent(prefix, indent string) { e.prefix, e.indent = prefix, indent }

// Encode writes v.
func (e *Encoder) Encode(v any) error {
	var text []byte
	var err error
	if e.prefix == "" && e.indent == "" {
		text, err = Marshal(v)
	} else {
		text, err = MarshalIndent(v, e.prefix, e.indent)
	}
	if err == nil {
		_, err = e.w.Write(append(text, '\n'))
	}
	return err
}
