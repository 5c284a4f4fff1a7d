package json

import (
	"bytes"
	"encoding/json"
	"reflect"
	"testing"
	"time"
	"unicode/utf8"
)

type (
	named    string
	embedded struct{ Inner string }
	pointed  struct{ Behind string }
)

// places has a string in every place where a value can have one.
type places struct {
	embedded
	*pointed
	Plain   string
	Named   named
	Pointer *string
	List    []string
	Array   [1]string
	Nested  []*embedded
	Map     map[string][]string
	Dynamic any
	Raw     RawMessage
	Bytes   []byte
	Time    time.Time
}

func everywhere(t *testing.T, s string) *places {
	raw, err := Marshal(s)
	if err != nil {
		t.Fatal(err)
	}
	return &places{
		embedded{s}, &pointed{s}, s, named(s), &s, []string{s, "x"}, [1]string{s}, []*embedded{{s}, nil},
		map[string][]string{s: {s}, s + "\xfe": nil, s + "\xff": {}}, map[string]any{s: []any{s, 1.5}},
		raw, []byte(s + "x"), time.Unix(1, 2).UTC(),
	}
}

func FuzzRoundTrip(f *testing.F) {
	for _, s := range []string{
		"", "plain", "größe/日本語", "M\xfcller", "\xff\xfe\x80", "cut \xe6\x97", "\ufffd", `\ufffd`, `\udcfc`, "\\\xfc", "<&>\n\x00\u2028",
		mark, mark + "ü", mark + "\xfc", mark + mark, "\xfc" + mark, "\U0001f480\x80", "\xed\xb3\xbc",
	} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, s string) {
		v := everywhere(t, s)
		text, err := Marshal(v)
		if err != nil || !utf8.Valid(text) || !json.Valid(text) {
			t.Fatalf("%q, %v", text, err)
		}
		if !reflect.DeepEqual(v, everywhere(t, s)) {
			t.Errorf("Marshal changed its argument to %#v", v)
		}
		got := &places{pointed: &pointed{}}
		if err := Unmarshal(text, got); err != nil || !reflect.DeepEqual(got, v) {
			t.Errorf("%s was read as %#v, %v", text, got, err)
		}
		if want, _ := json.Marshal(s); utf8.ValidString(s) && !bytes.Equal(v.Raw, want) {
			t.Errorf("%s, but encoding/json writes %s", v.Raw, want)
		}
	})
}

// FuzzUnmarshal holds Unmarshal to encoding/json, but for the bytes which that replaces.
func FuzzUnmarshal(f *testing.F) {
	for _, s := range []string{`"\udcfc"`, `"\ud83d\udc80"`, `"\ud83d\ud83d\udc80"`, `"\\udcfc"`, `"\udc2f"`, `"\ufdd0ü\udcfc"`, `"\udcf`, `\udcfc`, `"\ud`} {
		f.Add([]byte(s))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		var got, want string
		err, wantErr := Unmarshal(text, &got), json.Unmarshal(text, &want)
		if (err == nil) != (wantErr == nil) || !bytes.ContainsRune([]byte(want), utf8.RuneError) && got != want {
			t.Errorf("%q, %v; encoding/json reads %q, %v", got, err, want, wantErr)
		}
	})
}

func TestFormat(t *testing.T) {
	var out bytes.Buffer
	enc := NewEncoder(&out)
	for _, indent := range []string{"", " "} {
		enc.SetIndent("", indent)
		if err := enc.Encode([]string{"M\xfcller ü \ufffd"}); err != nil {
			t.Fatal(err)
		}
	}
	if want := "[\"M\\udcfcller ü \ufffd\"]\n[\n \"M\\udcfcller ü \ufffd\"\n]\n"; out.String() != want {
		t.Errorf("%q, want %q", out.String(), want)
	}
}

// TestOtherWriters reads what Python's json.dumps and others make of names.
func TestOtherWriters(t *testing.T) {
	for text, want := range map[string]string{
		`"M\uDCFCller"`:         "M\xfcller",
		`"\ud83d\udc80\udc80"`:  "\U0001f480\x80",
		`"\ufdd0\u00fc\udcfc"`:  mark + "ü\xfc",
		`"\udc2f\udc00 \udd00"`: "\ufffd\ufffd \ufffd", // no second way to write '/' or NUL
	} {
		var got string
		if err := Unmarshal([]byte(text), &got); err != nil || got != want {
			t.Errorf("%s: %q, %v; want %q", text, got, err, want)
		}
	}
}

func TestUnmarshalKeepsWhatIsNotSet(t *testing.T) {
	kept := mark + "ü\xfc"
	pointer, entries := new(string), map[string][]string{kept: {kept}}
	v := places{Named: named(kept), Pointer: pointer, Map: entries}
	if err := Unmarshal([]byte(`{"Pointer":"\udcf6","Map":{"\udcf6":null}}`), &v); err != nil {
		t.Fatal(err)
	}
	if v.Named != named(kept) || *pointer != "\xf6" || !reflect.DeepEqual(entries, map[string][]string{kept: {kept}, "\xf6": nil}) {
		t.Errorf("%q, %q, %q", v.Named, *pointer, entries)
	}
}
