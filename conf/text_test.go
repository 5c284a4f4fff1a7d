package conf

import (
	"encoding/binary"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"unicode/utf16"
)

// inUTF16 is a text as Windows saves it when asked for "Unicode".
func inUTF16(text string, order binary.AppendByteOrder) string {
	var b []byte
	for _, u := range utf16.Encode([]rune(text)) {
		b = order.AppendUint16(b, u)
	}
	return string(b)
}

// TestSavedElsewhere: however an editor saves a file, it means the same.
func TestSavedElsewhere(t *testing.T) {
	const clean = "# für Müller\n[chunkd]\ndirs = [\"/srv/größe\", \"/srv/b\"]\nscrub = \"2d\"\n"
	all := strings.NewReplacer
	for name, text := range map[string]string{
		"as it is":               clean,
		"byte-order mark":        "\uFEFF" + clean,
		"UTF-16LE":               inUTF16("\uFEFF"+clean, binary.LittleEndian),
		"UTF-16BE":               inUTF16("\uFEFF"+clean, binary.BigEndian),
		"UTF-16LE without mark":  inUTF16(clean, binary.LittleEndian),
		"UTF-16BE without mark":  inUTF16(clean, binary.BigEndian),
		"Windows":                all("\n", "\r\n").Replace(clean),
		"old Mac":                all("\n", "\r").Replace(clean),
		"mainframe":              all("\n", "\u0085").Replace(clean),
		"word processor":         all("\n", "\u2028").Replace(clean),
		"end of file of DOS":     clean + "\x1a",
		"the same before a line": clean + "\x1a\r\n",
		"empty lines":            "\n\n" + all("\n", "\n\n").Replace(clean) + "\n\n",
		"no line end":            strings.TrimSpace(clean),
		"spaces at line ends":    all("\n", " \t \n").Replace(clean),
		"put together":           "\uFEFF[mount]\r\n\uFEFF" + clean,
		"Latin-1 in comments":    "# f\xfcr\n" + all("\n", " # M\xfcller\n").Replace(clean),
		"capitals":               all("chunkd", "ChunkD", "dirs", "DIRS").Replace(clean),
	} {
		f, err := Load(write(t, text), nil)
		if err != nil || strings.Join(f.Chunkd.Dirs, ",") != "/srv/größe,/srv/b" || f.Chunkd.Scrub.String() != "48h0m0s" {
			t.Errorf("%s: %v, %v", name, f, err)
		}
	}
}

// TestUnreadable: what cannot be read is refused with the place, the cause and what to do.
func TestUnreadable(t *testing.T) {
	for text, want := range map[string]string{
		"[chunkd]\nlabels = \"\\\" #\xfc\"\n": ":2: it is not UTF-8",
		"# a\rlabels = a#\xfc\n":              ":2: it is not UTF-8",
		"[chunkd]\nlabels = \"f\xfcr\"\n": ":2: it is not UTF-8 but perhaps Latin-1 or Windows-1252; " +
			"save it as UTF-8",
		"[chunkd]\nlabels = \x00\n":                  ":2: it has a NUL byte",
		"\xff\xfe[\x00c":                             "half a character is missing at its end",
		"[chunkd]\nlabels = “A”\n":                   ":2: it has the character '“' (U+201C); write \" in its place",
		"[chunkd]\nlabels = \"A”\n":                  ":2: it has the character '”' (U+201D); write \" in its place",
		"[chunkd]\nlabels\u00a0= \"A\"\n":            ":2: it has the character '\\u00a0' (U+00A0); write a plain space in its place",
		"[chunkd]\nlabels ＝ \"A\"\n":                 "write = in its place",
		"[chunkd]\nlabels = \"A\"\nlabels = \"“\"\n": ":3: ",
	} {
		if _, err := Load(write(t, text), nil); err == nil || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), "varve.toml") {
			t.Errorf("%q: got %v, want ...%s...", text, err, want)
		}
	}
}

// TestVariablesFromFiles: what 'docker run --env-file' and its like leave at values.
func TestVariablesFromFiles(t *testing.T) {
	for _, text := range []string{"/data", "/data\r", `"/data"`, `'/data'` + "\r"} {
		if f, err := Load("", []string{"VARVE_MASTER_DIR=" + text}); err != nil || f.Master.Dir != "/data" {
			t.Errorf("%q: %v, %v", text, f, err)
		}
	}
}

func FuzzReadText(f *testing.F) {
	f.Add([]byte("\xff\xfea\x00"))
	f.Add([]byte("a\r\n\x1a"))
	f.Fuzz(func(t *testing.T, b []byte) {
		text, err := decodeText(b)
		if err != nil {
			return
		}
		name := filepath.Join(t.TempDir(), "again")
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if again, err := ReadText(name); err == nil && again != text {
			t.Errorf("%q is %q, and that is %q", b, text, again)
		}
	})
}
