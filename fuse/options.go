package fuse

import (
	"github.com/varvefs/varve/client"
	"github.com/varvefs/varve/fuse/internal/options"
)

// Options is what `-o` of a mount command or fstab can say. OptionsHelp describes the words.
type Options options.Options

// Atime says when reading a file moves its time of access.
type Atime = client.AtimeMode

// The modes of Atime.
const (
	RelAtime    = client.Relatime    // when it is older than the last change, or than a day
	NoAtime     = client.Noatime     // never
	StrictAtime = client.Strictatime // always
)

// DefaultOptions are those of an empty option string.
func DefaultOptions() Options { return Options(options.Default()) }

// ParseOptions reads the comma-separated words behind -o on top of the defaults. Unknown words are an error that lists
// the known ones.
func ParseOptions(words string) (Options, error) {
	o, err := options.Parse(words)
	return Options(o), err
}

// Apply reads more comma-separated words; later ones win.
func (o *Options) Apply(words string) error { return (*options.Options)(o).Apply(words) }

// EscapeOption makes a value one that may stand in an option string.
func EscapeOption(value string) string { return options.Escape(value) }

// SplitMooseOptions takes mfsmaster=, mfsport= and mfssubfolder= out of an option string and returns them and the rest.
func SplitMooseOptions(words string) (moose map[string]string, rest string) {
	return options.SplitMoose(words)
}

// OptionsHelp is one line for each option, for a command's help.
func OptionsHelp() string { return options.Help() }
