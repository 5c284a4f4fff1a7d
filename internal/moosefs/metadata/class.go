package metadata

import (
	"fmt"
	"strconv"
	"strings"
)

// orGroups is how many alternatives the labels of one copy can have.
const orGroups = 4

// copyLabels are the alternatives for one copy, each a set of the letters A to Z. All zero: any chunkserver.
type copyLabels [orGroups]uint32

// Class is a storage class.
type Class struct {
	Name                  string
	adminOnly             bool
	mode                  uint8
	archiveDays           uint16 // 0: never
	create, keep, archive []copyLabels
}

var classModes = [...]string{"LOOSE", "STD", "STRICT"}

// goalClass is one of the classes 1 to 9 as a new cluster has it.
func goalClass(copies uint8) Class {
	anywhere := make([]copyLabels, copies)
	return Class{Name: strconv.Itoa(int(copies)), mode: 1, create: anywhere, keep: anywhere, archive: anywhere}
}

// Copies is the number of copies that are kept.
func (c Class) Copies() int { return len(c.keep) }

// IsGoal reports whether the class is one of 1 to 9, and unchanged.
func (c Class) IsGoal() bool {
	goal := goalClass(uint8(len(c.keep)))
	return c.Name == goal.Name && c.Definition() == goal.Definition()
}

// Definition is what 'mfslistsclass -l' prints behind the name, but with one number of copies.
func (c Class) Definition() string {
	admin := "NO"
	if c.adminOnly {
		admin = "YES"
	}
	s := fmt.Sprintf("%d ; admin_only: %s ; mode: %s ; create_labels: %s ; keep_labels: %s",
		len(c.keep), admin, classModes[c.mode], labelsText(c.create), labelsText(c.keep))
	if c.archiveDays > 0 {
		s += fmt.Sprintf(" ; arch_labels: %s ; arch_delay: %dd", labelsText(c.archive), c.archiveDays)
	}
	return s
}

func labelsText(copies []copyLabels) string {
	var terms []string
	for _, alternatives := range copies {
		var words []string
		for _, set := range alternatives {
			var word []byte
			for letter := range byte(26) {
				if set&(1<<letter) != 0 {
					word = append(word, 'A'+letter)
				}
			}
			if word != nil {
				words = append(words, string(word))
			}
		}
		if words == nil {
			words = []string{"*"}
		}
		terms = append(terms, "["+strings.Join(words, "+")+"]")
	}
	return strings.Join(terms, " , ")
}

// readLabels fills the three states, and reports whether the class is well-formed.
func (c *Class) readLabels(counts [3]uint8, next func() uint32) bool {
	for i, state := range [...]*[]copyLabels{&c.create, &c.keep, &c.archive} {
		if counts[i] == 0 || counts[i] > 9 {
			return false
		}
		*state = make([]copyLabels, counts[i])
		for j := range int(counts[i]) * orGroups {
			(*state)[j/orGroups][j%orGroups] = next()
		}
	}
	return c.Name != "" && int(c.mode) < len(classModes)
}
