package metadata

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

const expressionBytes = 128

// The states of a chunk, in the order of their labels.
const (
	creating = iota
	kept
	archived
	trashed
)

// state4 says where MooseFS 4 stores a chunk in one state.
type state4 struct {
	terms uint8  // of labels
	code  uint8  // data parts << 4 | parity parts; 0: copies
	apart uint32 // letters, or one of the two bits above them
	mode  uint8  // 255: that of the class
}

// rules4 is a class of MooseFS 4 without its name, description and labels.
type rules4 struct {
	priority                 uint32
	exportGroup              uint8
	adminOnly                bool
	mode, archiveMode        uint8
	archiveHours, trashHours uint16
	archiveMinSize           uint64
	states                   [4]state4
}

// rules4 reads what an image and a list have in the same order.
func (r *imageReader) rules4() rules4 {
	return rules4{
		priority: r.u32(), exportGroup: r.u8(), adminOnly: r.u8() != 0, mode: r.u8(), archiveMode: r.u8(),
		archiveHours: r.u16(), archiveMinSize: r.u64(), trashHours: r.u16(),
	}
}

func (r *imageReader) classes4() {
	if n, _ := r.u16(), r.u8(); n != expressionBytes {
		r.damaged("labels have %d bytes", n)
	}
	for id := r.u16(); id != 0; id = r.u16() {
		nameBytes, descriptionBytes, rules := r.u8(), r.u8(), r.rules4()
		for i := range rules.states {
			s := &rules.states[i]
			if s.terms = r.u8(); i >= archived {
				s.code = r.u8()
			}
			s.apart, s.mode = r.u32(), r.u8()
		}
		name := string(r.bytes(uint32(nameBytes)))
		r.bytes(uint32(descriptionBytes))
		r.putClass(id, r.class4(&rules, name))
	}
}

func (r *imageReader) listedClass4() Class {
	r.u8()
	name := string(r.bytes(uint32(r.u8())))
	r.bytes(uint32(r.u8())) // the description
	rules := r.rules4()
	s := &rules.states
	s[archived].code, s[trashed].code = r.u8(), r.u8()
	for i := range s {
		s[i].mode = r.u8()
	}
	for i := range s {
		s[i].apart = r.u32()
	}
	for i := range s {
		s[i].terms = r.u8()
	}
	return r.class4(&rules, name)
}

// class4 reads the labels.
func (r *imageReader) class4(rules *rules4, name string) Class {
	var labels [4]string
	for i, s := range rules.states {
		labels[i] = r.labels4(s)
	}
	copies := int(rules.states[kept].terms)
	if copies == 0 || copies > maxCopies || name == "" || int(rules.mode) >= len(classModes) {
		r.damaged("class %q is malformed", name)
		return Class{}
	}
	s := fmt.Sprintf("%d ; admin_only: %s ; labels_mode: %s", copies, yesOrNo[rules.adminOnly], classModes[rules.mode])
	if labels[creating] != "" {
		s += " ; create_labels: " + labels[creating]
	}
	if s += " ; keep_labels: " + labels[kept]; labels[archived] != "" {
		s += fmt.Sprintf(" ; arch_labels: %s ; arch_mode: %s ; arch_delay: %dh ; arch_min_size: %d",
			labels[archived], archiveLetters(rules.archiveMode), rules.archiveHours, rules.archiveMinSize)
	}
	if labels[trashed] != "" {
		s += fmt.Sprintf(" ; trash_labels: %s ; min_trashretention: %dh", labels[trashed], rules.trashHours)
	}
	if rules.priority != 0 || rules.exportGroup != 0 && name != strconv.Itoa(copies) {
		s += fmt.Sprintf(" ; priority: %d ; export_group: %d", rules.priority, rules.exportGroup)
	}
	anywhere := strings.Repeat(",*", copies)[1:]
	isGoal := name == strconv.Itoa(copies) && !rules.adminOnly &&
		!slices.ContainsFunc(labels[:], func(l string) bool { return l != "" && l != anywhere })
	return Class{Name: name, Definition: s, Copies: copies, IsGoal: isGoal}
}

func archiveLetters(mode uint8) (text string) {
	for bit, letter := range "CMARFP" {
		switch {
		case mode&(1<<bit) == 0:
		case letter == 'F' || letter == 'P':
			text = string(letter)
		default:
			text += string(letter)
		}
	}
	return cmp.Or(text, "C")
}

// labels4 returns the text of a state, which is empty if the class does not define it.
func (r *imageReader) labels4(s state4) string {
	var terms []string
	switch data, parity := s.code>>4, s.code&15; {
	case data != 0:
		terms = []string{fmt.Sprintf("@%d+%d", data, parity)}
	case parity != 0:
		terms = []string{fmt.Sprint("@", parity)}
	}
	for range s.terms {
		program, _, _ := bytes.Cut(r.bytes(expressionBytes), []byte{0})
		term := infix(program)
		if terms = append(terms, term); term == "" {
			r.damaged("the labels %x are malformed", program)
		}
	}
	text := strings.Join(terms, ",")
	switch {
	case text == "":
		return ""
	case s.apart&(1<<26) != 0:
		text += "/[IP]"
	case s.apart&(1<<27) != 0:
		text += "/[RACK]"
	case s.apart != 0:
		text += "/" + letters(s.apart)
	}
	if int(s.mode) < len(classModes) {
		text += ":" + classModes[s.mode]
	}
	return text
}

// infix translates an expression in postfix notation, or returns "". FORMAT.md has its bytes.
func infix(program []byte) string {
	var stack []string
	for _, b := range program {
		kind, value := b>>6, int(b&63)
		switch first := len(stack) - value - 2; {
		case b == 255:
			stack = append(stack, "*")
		case kind == 3 && value < 26:
			stack = append(stack, string(rune('A'+value)))
		case b == 1 && len(stack) > 0:
			stack[len(stack)-1] = "~" + stack[len(stack)-1]
		case (kind == 1 || kind == 2) && first >= 0:
			stack = append(stack[:first], "("+strings.Join(stack[first:], " |&"[kind:kind+1])+")")
		default:
			return ""
		}
	}
	if len(stack) > 1 {
		return ""
	}
	return append(stack, "*")[0]
}
