// Package topology has the names of racks, the distance between two, and the map from addresses to racks that MooseFS
// keeps in mfstopology.cfg.
//
// It is pure, and its values are immutable. The master, chunkservers and the command line call it.
package topology

import (
	"errors"
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"
)

// The smallest distances between hosts. Hosts in different racks have greater ones: see Distance.
const (
	SameHost = 0
	SameRack = 1
)

// MaxRack is the most bytes that the name of a rack has.
const MaxRack = 255

// separator stands between the parts of a rack's name.
const separator = "|"

// ParseRack returns the canonical form of a rack's name, which is a word, or a path of words such as "dc1|row2|r7".
// Case and spaces around the words are ignored. "" stands for a rack that is not known.
func ParseRack(text string) (string, error) {
	if strings.TrimSpace(text) == "" {
		return "", nil
	}
	parts := strings.Split(text, separator)
	for i, part := range parts {
		part = strings.TrimSpace(part)
		if err := checkPart(part); err != nil {
			return "", fmt.Errorf("the rack %.40q is not valid: %w", text, err)
		}
		parts[i] = strings.ToLower(part)
	}
	rack := strings.Join(parts, separator)
	if len(rack) > MaxRack {
		return "", fmt.Errorf("the rack %.40q is not valid: a name has at most %d bytes", text, MaxRack)
	}
	return rack, nil
}

func checkPart(part string) error {
	switch {
	case part == "":
		return errors.New("a name is missing before or after a |")
	case strings.ContainsFunc(part, unicode.IsSpace):
		return errors.New("a name has no spaces; write - or _ in their place")
	case !utf8.ValidString(part) || strings.ContainsFunc(part, func(r rune) bool { return !unicode.IsPrint(r) }):
		return errors.New("it has a character that cannot be printed")
	case strings.ContainsAny(part, `"“”„`):
		return errors.New("a name has no quotation marks")
	case part[0] == '#':
		return errors.New("# begins a comment")
	}
	return nil
}

// Distance is how far two hosts are from each other, by results of ParseRack. It is SameRack plus the number of words
// that the longer path has behind their common beginning: 2 from "row1|r1" to "row1|r2", and 3 to "row2|r1".
func Distance(rackA, rackB string) int {
	for rackA != "" && rackB != "" {
		a, restA, _ := strings.Cut(rackA, separator)
		b, restB, _ := strings.Cut(rackB, separator)
		if a != b {
			break
		}
		rackA, rackB = restA, restB
	}
	return SameRack + max(depth(rackA), depth(rackB))
}

func depth(rack string) int {
	if rack == "" {
		return 0
	}
	return 1 + strings.Count(rack, separator)
}
