package metadata

import (
	"bufio"
	"bytes"
	"fmt"
	"strconv"
	"strings"
)

// Class is a storage class.
type Class struct {
	Name       string
	Definition string // what 'mfslistsclass -l' prints behind the name, in one line and with one number of copies
	Copies     int    // that are kept
	IsGoal     bool   // it is one of 1 to 9, and unchanged
}

const maxCopies = 9

var classModes = [...]string{"LOOSE", "STD", "STRICT"}

var yesOrNo = map[bool]string{true: "YES", false: "NO"}

// ParseClasses reads the master's answer to 'mfslistsclass -l'. major is 3 or 4.
func ParseClasses(answer []byte, major int) (list []Class, err error) {
	r := imageReader{in: bufio.NewReaderSize(bytes.NewReader(answer), maxField), section: "the list of classes", left: uint64(len(answer))}
	for r.left > 0 && r.err == nil {
		if major == 3 {
			name := string(r.bytes(uint32(r.u8())))
			list = append(list, r.class3(r.rules3(), name))
		} else {
			list = append(list, r.listedClass4())
		}
	}
	return list, r.err
}

// orGroups is how many alternatives the labels of one copy can have in MooseFS 3.
const orGroups = 4

// rules3 is a class of MooseFS 3 without its name and labels.
type rules3 struct {
	adminOnly   bool
	mode        uint8
	archiveDays uint16   // 0: never
	copies      [3]uint8 // for create, keep and archive
}

func (r *imageReader) rules3() rules3 {
	return rules3{r.u8() != 0, r.u8(), r.u16(), [3]uint8(r.bytes(3))}
}

func (r *imageReader) classes3() {
	if n := r.u8(); n != orGroups {
		r.damaged("labels have %d alternatives", n)
	}
	for {
		id, nameBytes, rules := r.u16(), r.u8(), r.rules3()
		if id == 0 {
			return
		}
		r.putClass(id, r.class3(rules, string(r.bytes(uint32(nameBytes)))))
	}
}

func (r *imageReader) putClass(id uint16, c Class) {
	if r.Classes[uint8(id)] = c; id > 255 {
		r.damaged("class %d is out of range", id)
	}
}

// class3 reads the labels.
func (r *imageReader) class3(rules rules3, name string) Class {
	var labels [3]string
	for i, copies := range rules.copies {
		if copies == 0 || copies > maxCopies || name == "" || int(rules.mode) >= len(classModes) {
			r.damaged("class %q is malformed", name)
			return Class{}
		}
		labels[i] = labels3(copies, r.u32)
	}
	c := rules.class(name, labels)
	goal := goalClass(rules.copies[1])
	c.IsGoal = c.Name == goal.Name && c.Definition == goal.Definition
	return c
}

func (rules rules3) class(name string, labels [3]string) Class {
	s := fmt.Sprintf("%d ; admin_only: %s ; mode: %s ; create_labels: %s ; keep_labels: %s",
		rules.copies[1], yesOrNo[rules.adminOnly], classModes[rules.mode], labels[0], labels[1])
	if rules.archiveDays > 0 {
		s += fmt.Sprintf(" ; arch_labels: %s ; arch_delay: %dd", labels[2], rules.archiveDays)
	}
	return Class{Name: name, Definition: s, Copies: int(rules.copies[1])}
}

// goalClass is one of the classes 1 to 9 as a new cluster of MooseFS 3 has it.
func goalClass(copies uint8) Class {
	anywhere := labels3(copies, func() uint32 { return 0 })
	c := rules3{mode: 1, copies: [3]uint8{1: copies}}.class(strconv.Itoa(int(copies)), [3]string{anywhere, anywhere})
	c.IsGoal = true
	return c
}

// labels3 reads the alternatives for each copy, which are sets of the letters A to Z. All zero: any chunkserver.
func labels3(copies uint8, next func() uint32) string {
	var terms []string
	for range copies {
		var words []string
		for range orGroups {
			if word := letters(next()); word != "" {
				words = append(words, word)
			}
		}
		if words == nil {
			words = []string{"*"}
		}
		terms = append(terms, "["+strings.Join(words, "+")+"]")
	}
	return strings.Join(terms, " , ")
}

func letters(set uint32) string {
	var word []byte
	for letter := range byte(26) {
		if set&(1<<letter) != 0 {
			word = append(word, 'A'+letter)
		}
	}
	return string(word)
}
