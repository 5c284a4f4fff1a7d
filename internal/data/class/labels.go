package class

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode"
)

// The labels that a disk gets automatically, by its medium.
const (
	HDD = "hdd"
	SSD = "ssd"
)

// maxLabel is the length of the longest label.
const maxLabel = 32

const capitals = "ABCDEFGHIJKLMNOPQRSTUVWXYZ"

// Labels is a set of labels: MooseFS's letters A to Z, and words, which are kept in lower case. It is immutable and
// comparable. The zero value is the empty set.
type Labels struct {
	letters uint32 // bit 0 is A
	words   string // sorted, each followed by a comma
}

// ParseLabels reads labels that are separated by commas, semicolons or white space. They are spelled as in expressions:
// see Parse. If one is wrong, the others are returned with the error.
func ParseLabels(s string) (Labels, error) {
	var names []string
	var first error
	for _, field := range strings.FieldsFunc(s, func(r rune) bool { return r == ',' || r == ';' || isBlank(r) }) {
		switch err := checkLabel(field); {
		case areLetters(field):
			names = append(names, strings.Split(field, "")...)
		case err == nil:
			names = append(names, field)
		case first == nil:
			first = fmt.Errorf("the label %q is not valid: %w", field, err)
		}
	}
	return setOf(names), first
}

// LabelsOf is ParseLabels for text that was checked before. It leaves out what is no label.
func LabelsOf(s string) Labels {
	l, _ := ParseLabels(s)
	return l
}

// setOf returns the set of valid labels in either case.
func setOf(names []string) Labels {
	var l Labels
	var words []string
	for _, name := range names {
		if len(name) == 1 {
			l.letters |= letterBit(name[0])
		} else {
			words = append(words, strings.ToLower(name)+",")
		}
	}
	slices.Sort(words)
	l.words = strings.Join(slices.Compact(words), "")
	return l
}

// Has reports whether the label, spelled as Words returns it, is in the set.
func (l Labels) Has(label string) bool {
	if len(label) == 1 {
		return isLetter(label[0]) && l.letters&letterBit(label[0]) != 0
	}
	for rest := l.words; rest != ""; {
		end := strings.IndexByte(rest, ',')
		if rest[:end] == label {
			return true
		}
		rest = rest[end+1:]
	}
	return false
}

// Empty reports whether there is no label.
func (l Labels) Empty() bool { return l == Labels{} }

// Words returns the labels in order, the letters first.
func (l Labels) Words() []string {
	var all []string
	for c := byte('A'); c <= 'Z'; c++ {
		if l.letters&letterBit(c) != 0 {
			all = append(all, string(c))
		}
	}
	return append(all, strings.FieldsFunc(l.words, func(r rune) bool { return r == ',' })...)
}

// Union returns the labels that are in l or in other, such as those of a server and of one of its disks.
func (l Labels) Union(other Labels) Labels {
	switch {
	case other.words == "" || other.words == l.words:
		return Labels{l.letters | other.letters, l.words}
	case l.words == "":
		return Labels{l.letters | other.letters, other.words}
	}
	return setOf(append(l.Words(), other.Words()...))
}

// Without returns the labels of l that are not in other.
func (l Labels) Without(other Labels) Labels { return setOf(slices.DeleteFunc(l.Words(), other.Has)) }

// String returns the labels as ParseLabels reads them: "A,B,ssd".
func (l Labels) String() string { return strings.Join(l.Words(), ",") }

// checkLabel says why s is neither one letter nor a word.
func checkLabel(s string) error {
	switch {
	case s == "" || !isLetter(s[0]):
		return errors.New("a label begins with a letter from a to z")
	case wordLength(s) < len(s):
		return errors.New("a label consists of letters from a to z, digits and _, with single - or . between them")
	case len(s) > maxLabel:
		return fmt.Errorf("a label has at most %d characters", maxLabel)
	case len(s) == 3 && s[1] == '-' && isLetter(s[2]):
		return fmt.Errorf("%s is a range of letters, which only apart takes", s)
	}
	return nil
}

// wordLength returns how many bytes at the start of s can belong to one label.
func wordLength(s string) int {
	plain := func(i int) bool { return i < len(s) && (isLetter(s[i]) || isDigit(s[i]) || s[i] == '_') }
	n := 0
	for plain(n) || n > 0 && plain(n+1) && (s[n] == '-' || s[n] == '.') {
		n++
	}
	return n
}

// areLetters reports whether s is MooseFS's letters side by side, and not a word: it consists of capitals. SSD and HDD
// are words nevertheless; as letters they would name one label twice.
func areLetters(s string) bool {
	return s != "" && s != "SSD" && s != "HDD" && strings.Trim(s, capitals) == ""
}

func isLetter(c byte) bool { return c|0x20 >= 'a' && c|0x20 <= 'z' }

func isDigit(c byte) bool { return c >= '0' && c <= '9' }

// isBlank includes the byte order mark, which editors put at the start of a file.
func isBlank(r rune) bool { return unicode.IsSpace(r) || r == '\uFEFF' }

func letterBit(c byte) uint32 { return 1 << ((c | 0x20) - 'a') }
