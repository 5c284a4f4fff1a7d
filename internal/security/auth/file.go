package auth

import (
	"crypto/ed25519"
	"encoding/hex"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"
	"unicode"
)

// maxName bounds the name of a credential.
const maxName = 64

// CheckName returns an error if name is not valid for a credential.
func CheckName(name string) error {
	odd := func(r rune) bool {
		return r > unicode.MaxASCII || !unicode.IsLetter(r) && !unicode.IsDigit(r) && !strings.ContainsRune("._-@", r)
	}
	if name == "" || len(name) > maxName || name[0] == '-' || strings.ContainsFunc(name, odd) {
		return fmt.Errorf("%q is no name for a credential: it has up to %d of a-z A-Z 0-9 . _ - @, and no - at first",
			name, maxName)
	}
	return nil
}

// File is a credential file: all that a client needs to join a cluster. The credential's Rule is not in it, but at the
// masters.
type File struct {
	Name    string    // of the credential
	Cluster string    // the cluster's identity
	Masters []string  // HOST:PORT
	Pin     PublicKey // the public key that servers must prove they hold
	Key     PrivateKey
}

// Text is the file as it is stored: lines of a name, "=" and a value.
func (f *File) Text() string {
	return fmt.Sprintf(`# A credential for Varve: varve mount --credential FILE DIR
# Whoever can read this file can mount with it.
name = %s
cluster = %s
masters = %s
pin = %s
key = %x
`, f.Name, f.Cluster, strings.Join(f.Masters, ", "), f.Pin, f.Key.Seed())
}

// ParseFile reads what Text returns, also after people have edited it. It passes over names that later versions may
// add. Its errors quote nothing of a line that may have the key.
func ParseFile(text string) (*File, error) {
	values := map[string]string{}
	for number, line := range fileLines(text) {
		name, value, ok := cutLine(line)
		if !ok {
			return nil, fmt.Errorf("line %d is not NAME = VALUE; is this a file of 'varve client add'?", number)
		}
		if _, twice := values[name]; twice {
			return nil, fmt.Errorf("line %d repeats an earlier one; a file has one credential", number)
		}
		values[name] = value
	}
	return fileOf(values)
}

// lineNames are the names of the lines that a credential file must have.
var lineNames = []string{"name", "cluster", "masters", "pin", "key"}

// UnknownLines returns the numbers of the lines whose names ParseFile passes over.
func UnknownLines(text string) (numbers []int) {
	for number, line := range fileLines(text) {
		if name, _, _ := cutLine(line); !slices.Contains(lineNames, name) {
			numbers = append(numbers, number)
		}
	}
	return numbers
}

// fileLines yields the lines that have more than a comment, with their numbers.
func fileLines(text string) iter.Seq2[int, string] {
	return func(yield func(int, string) bool) {
		for i, line := range strings.Split(strings.TrimPrefix(text, "\uFEFF"), "\n") {
			if line, _, _ = strings.Cut(line, "#"); strings.TrimSpace(line) != "" && !yield(i+1, line) {
				return
			}
		}
	}
}

func cutLine(line string) (name, value string, ok bool) {
	name, value, ok = strings.Cut(line, "=")
	return strings.ToLower(strings.TrimSpace(name)), strings.TrimFunc(value, isPadding), ok
}

func isPadding(r rune) bool { return unicode.IsSpace(r) || r == '"' || r == '\'' }

func fileOf(values map[string]string) (*File, error) {
	for _, name := range lineNames {
		if values[name] == "" {
			return nil, fmt.Errorf("it has no line '%s = ...'; copy the whole file again", name)
		}
	}
	f := &File{Name: values["name"], Cluster: values["cluster"]}
	f.Masters = strings.FieldsFunc(values["masters"], func(r rune) bool { return r == ',' || isPadding(r) })
	if len(f.Masters) == 0 {
		return nil, errors.New("it names no master")
	}
	var err error
	if f.Pin, err = ParsePublicKey(values["pin"]); err != nil {
		return nil, errors.New("its pin is not 64 hexadecimal digits; copy the file again")
	}
	seed, err := hex.DecodeString(values["key"])
	if err != nil || len(seed) != ed25519.SeedSize {
		return nil, errors.New("its key is not 64 hexadecimal digits; copy the file again")
	}
	f.Key = KeyFromSeed([ed25519.SeedSize]byte(seed))
	return f, nil
}
