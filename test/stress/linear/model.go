package linear

import (
	"bytes"
	"fmt"
	"strings"

	"github.com/varvefs/varve/test/stress/calls"
)

// kind is a kind of call.
type kind string

const (
	appendCall kind = "append"
	write      kind = "write"
	read       kind = "read"
	readDirect kind = "direct read"
	stat       kind = "stat"
	seekEnd    kind = "seek"
	atLeast    kind = "size at least"
	atMost     kind = "size at most"
	rename     kind = "rename"
	lookup     kind = "lookup"
	list       kind = "list"
	permit     kind = "permit"
	access     kind = "access"

	truncate = kind(calls.Truncate)
	allocate = kind(calls.Allocate)
	punch    = kind(calls.Punch)
	zero     = kind(calls.Zero)
	keep     = kind(calls.Keep)
	fail     = kind(calls.Fail)
)

// subject is a part of the state that is checked on its own.
type subject int

const (
	ofBytes subject = iota
	ofNames
	ofRights
	subjects
)

func (k kind) subject() subject {
	switch k {
	case rename, lookup, list:
		return ofNames
	case permit, access:
		return ofRights
	}
	return ofBytes
}

func (k kind) changes() bool {
	return !k.cached() && k != readDirect && k != list && k != keep && k != fail
}
func (k kind) cached() bool {
	return k == read || k == stat || k == seekEnd || k == lookup || k == atLeast || k == atMost || k == access
}

// mark identifies a record, or one of the files that are renamed. Every byte of a record is its mark.
type mark byte

const (
	hole   mark = 0    // a record of zeros; a name without a file
	unread mark = 0xfe // any record that no read has found
	behind mark = 0xff // the result of a read beyond the end of the file
)

// outcome is the result of a rename with RENAME_NOREPLACE.
type outcome string

const (
	moved  outcome = "moved"
	absent outcome = "ENOENT"
	taken  outcome = "EEXIST"
)

// directory holds, for each of the test's names, the mark of the file that has the name.
type directory [4]mark

// call is a call with its result.
type call struct {
	kind       kind
	row        string
	mount      int
	begun, end int64 // ns
	released   bool  // made on a mount that runs a released version (Mount.Released)

	at      int // a record's index, a size in records, or a name's index
	more    int // further records that a write has covered
	mark    mark
	last    bool // a direct read has found the end of the file right after this record
	oldSize bool // see calls.OldSize
	second  bool // this is the second half of an append; the first half has the preceding mark
	allowed bool
	to      int
	outcome outcome
	listed  directory
}

// reach returns the least size of the file, in records, after the write c.
func (c call) reach() int { return c.at + c.more + 1 }

func (c call) overlaps(o call) bool { return o.begun <= c.end && c.begun <= o.end }

// meets reports whether two calls overlapped in time on the same mount.
func (c call) meets(o call) bool { return o.mount == c.mount && c.overlaps(o) }

func (c call) String() string {
	switch c.kind {
	case appendCall:
		return fmt.Sprintf("append %d", c.mark)
	case truncate, stat, seekEnd, atLeast, atMost, allocate, punch, zero, keep, fail:
		return fmt.Sprintf("%s %d", c.kind, c.at)
	case rename:
		return fmt.Sprintf("rename %d to %d: %s", c.at, c.to, c.outcome)
	case permit, access:
		return fmt.Sprintf("%s %v", c.kind, c.allowed)
	case list:
		return fmt.Sprintf("list %v", c.listed)
	}
	if c.last {
		return fmt.Sprintf("%s [%d] = %d, the last", c.kind, c.at, c.mark)
	}
	return fmt.Sprintf("%s [%d] = %d", c.kind, c.at, c.mark)
}

// state is the model of the file, the names and the permissions. It must stay comparable, since it is part of a map
// key.
type state struct {
	records   string // one mark for each record
	shortened bool
	names     directory
	allowed   bool // another user may read
}

func (s state) String() string {
	return fmt.Sprintf("records %v, names %v, access %v", []byte(s.records), s.names, s.allowed)
}

func (s state) record(at int) mark {
	if at >= len(s.records) {
		return behind
	}
	return mark(s.records[at])
}

// padded returns the records, extended with holes to at least n.
func (s state) padded(n int) string {
	return s.records + strings.Repeat("\x00", max(n-len(s.records), 0))
}

// step reports whether the call c and its result are possible in state s, and returns the state after c.
func (s state) step(c call) (ok bool, next state) {
	size := len(s.records)
	switch c.kind {
	case appendCall:
		s.records += string([]byte{byte(c.mark)})
		return c.mark == unread || c.at == size, s
	case write, zero, punch:
		records := []byte(s.padded(c.reach()))
		copy(records[c.at:], bytes.Repeat([]byte{byte(c.mark)}, c.more+1))
		if s.records = string(records); c.kind == punch {
			s.records = s.records[:size]
		}
	case allocate:
		s.records = s.padded(c.reach())
	case permit:
		s.allowed = c.allowed
	case access:
		return c.allowed == s.allowed, s
	case truncate:
		s.records, s.shortened = s.padded(c.at)[:c.at], s.shortened || c.at < size
	case read:
		has, early := s.record(c.at), c.released && (c.mark == behind || c.mark == hole)
		return c.mark == has || s.shortened && (c.oldSize || c.released) && has == behind && c.mark == hole || early, s
	case readDirect:
		return c.mark == s.record(c.at) && (!c.last || c.at == size-1), s
	case stat, seekEnd:
		return c.at == size || c.released && (c.at < size || c.kind == seekEnd && s.shortened), s
	case atLeast:
		return size >= c.at, s
	case atMost:
		return size <= c.at, s
	case rename:
		return s.rename(c)
	case lookup:
		return c.mark == s.names[c.at], s
	case list:
		return c.listed == s.names, s
	}
	return true, s
}

func (s state) rename(c call) (ok bool, next state) {
	from, to := s.names[c.at], s.names[c.to]
	switch c.outcome {
	case absent:
		return from == hole, s
	case taken:
		return to != hole, s
	}
	s.names[c.at], s.names[c.to] = hole, from
	return from != hole && to == hole, s
}
