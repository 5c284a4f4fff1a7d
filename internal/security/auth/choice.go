package auth

import (
	"cmp"
	"slices"

	"github.com/varvefs/varve/codec"
)

// Limits of a KeyChoice and a KeyReport.
const (
	MaxRetired = 16
	MaxHeld    = 16 // a Keyring has up to four
	maxText    = 4096
)

// KeyChoice is a leader's decision about cluster keys, which it names by their pins (see ServerKey). It is zero in a
// cluster whose key was never changed.
type KeyChoice struct {
	Epoch, Serial uint64 // the leader's epoch, and a count within it; 0 if read from the changelog

	Use     PublicKey   // the key that signs and seals
	Next    PublicKey   // the target of a key change in progress; zero: there is none
	Leaked  bool        // holders of credentials accept Use and Next only from their own files
	Retired []PublicKey // keys that are no longer accepted; oldest first
}

// Fields encodes or decodes the choice.
func (k *KeyChoice) Fields(c *codec.Codec) {
	c.U64(&k.Epoch)
	c.U64(&k.Serial)
	k.Use.Fields(c)
	k.Next.Fields(c)
	c.Bool(&k.Leaked)
	PinsFields(c, &k.Retired, MaxRetired)
}

// Same reports whether two choices are equal apart from Epoch and Serial.
func (k *KeyChoice) Same(other *KeyChoice) bool {
	return k.Use == other.Use && k.Next == other.Next && k.Leaked == other.Leaked &&
		slices.Equal(k.Retired, other.Retired)
}

func (k *KeyChoice) compare(other *KeyChoice) int {
	return cmp.Or(cmp.Compare(k.Epoch, other.Epoch), cmp.Compare(k.Serial, other.Serial))
}

// KeyFiles says what a process has last found in its files: its two key files, or the line 'pin' of its credential.
type KeyFiles struct {
	Name    string    // of the first file; empty: the process was given its key, and reads no file
	Key     PublicKey // in the first file; zero: none
	NewKey  PublicKey // in the second one; zero: none
	Trouble string    // why an existing file yields no key
}

// Has reports whether a key is in one of the files.
func (f *KeyFiles) Has(pin PublicKey) bool { return f.Key == pin || f.NewKey == pin }

// KeyReport is what a process tells masters about its Keyring.
type KeyReport struct {
	Held  []PublicKey // the keys that the process accepts; the first is in use
	Files KeyFiles
}

// Fields encodes or decodes the report.
func (r *KeyReport) Fields(c *codec.Codec) {
	PinsFields(c, &r.Held, MaxHeld)
	c.Str(&r.Files.Name, maxText)
	r.Files.Key.Fields(c)
	r.Files.NewKey.Fields(c)
	c.Str(&r.Files.Trouble, maxText)
}
