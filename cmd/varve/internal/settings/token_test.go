package settings

import (
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
)

// TestSavedToken: a token is the same however it was saved, or the message says what is wrong and repeats none of it.
func TestSavedToken(t *testing.T) {
	name := filepath.Join(t.TempDir(), "http.token")
	if _, err := ReadToken(name); err == nil || !strings.Contains(err.Error(), "varve init --http-token") {
		t.Errorf("without the file: %v", err)
	}
	if err := MakeToken(name); err != nil {
		t.Fatal(err)
	}
	if err := MakeToken(name); err == nil {
		t.Error("a token was overwritten")
	}
	want, err := ReadToken(name)
	if err != nil {
		t.Fatal(err)
	}
	made, _ := os.ReadFile(name)
	text := strings.TrimSpace(string(made))
	for saved, wrong := range map[string]string{
		text: "", text + "\r\n\r\n": "", "\uFEFF" + text: "", `"` + text + `"`: "", "\u00a0" + text + "\t\n": "",
		"\xff\xfe" + strings.Join(strings.Split(text+"\r\n", ""), "\x00") + "\x00": "",

		"\n": "empty", text[:15]: "15 characters", strings.Repeat(text, 9): "576 characters",
		"token = " + text: "one word", text + "\n" + text: "one word", text + "ä": "ASCII", text + "\xe4": "UTF-8",
	} {
		if err := os.WriteFile(name, []byte(saved), 0o600); err != nil {
			t.Fatal(err)
		}
		switch got, err := ReadToken(name); {
		case wrong == "" && (err != nil || !reflect.DeepEqual(got, want)):
			t.Errorf("%q is another token: %v", saved, err)
		case wrong == "":
		case err == nil || !strings.Contains(err.Error(), wrong) || strings.Contains(err.Error(), text[:15]):
			t.Errorf("%q: %v", saved, err)
		}
	}
}
