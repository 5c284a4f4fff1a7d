package state

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/varvefs/varve/codec"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
)

// OpSummarize is on disk, as all op codes are.
const OpSummarize OpCode = 247

const sectionSummaries = "mounts.summaries"

// Locked stands in a Summary for advisory locks, beside the capabilities.
const Locked inode.Rights = 1 << 7

// Anything is Summary.Any of a session about which nothing is known.
const Anything = inode.R | inode.D | inode.W | Locked

// MaxListed bounds Summary.Listed. A summary that would have more allows Anything.
const MaxListed = 8192

// Summary is an upper bound of the capabilities and locks of a session. With it a new leader need not wait for a mount
// that is late, or ask one whose filter has an inode by chance. The inodes that the session makes are added to it.
type Summary struct {
	Session uint64
	Any     inode.Rights // it may hold these on every inode
	Cached  inode.Filter // it may hold R and D on these inodes, or have them open
	Listed  []Listed
}

// Listed is what a session may hold on one inode. Several for one inode add up, but the last with W says whether that is
// shared.
type Listed struct {
	Ino    inode.Ino
	Rights inode.Rights
}

// Fields encodes and decodes.
func (u *Summary) Fields(c *codec.Codec) {
	c.U64(&u.Session)
	codec.Uint(c, &u.Any)
	codec.List(c, (*[]uint64)(&u.Cached), inode.MaxFilter, 8, (*codec.Codec).U64)
	codec.List(c, &u.Listed, MaxListed, 16, func(c *codec.Codec, k *Listed) {
		codec.Uint(c, &k.Ino)
		codec.Uint(c, &k.Rights)
	})
}

// widen only appends, so a frozen view may share the lists.
func (u *Summary) widen(anywhere inode.Rights, more ...Listed) {
	if u.Any |= anywhere; u.Any&inode.W != 0 || len(u.Listed)+len(more) > MaxListed {
		*u = Summary{Session: u.Session, Any: Anything}
		return
	}
	u.Listed = append(u.Listed, more...)
}

// summaries are ordered by session.
type summaries []Summary

func (list summaries) find(session uint64) (at int, found bool) {
	return slices.BinarySearchFunc(list, session, func(u Summary, id uint64) int { return cmp.Compare(u.Session, id) })
}

func (list summaries) widen(session uint64, anywhere inode.Rights, more ...Listed) {
	if at, found := list.find(session); found {
		list[at].widen(anywhere, more...)
	}
}

func (list *summaries) drop(session uint64) {
	if at, found := list.find(session); found {
		*list = slices.Delete(*list, at, at+1)
	}
}

// SummaryOf returns the summary of a session. The caller must not change its lists.
func SummaryOf(s *State, session uint64) Summary {
	if at, found := s.mounts.summaries.find(session); found {
		return s.mounts.summaries[at]
	}
	return Summary{Session: session, Any: Anything}
}

// Summarize replaces the summary of a session, or widens it.
type Summarize struct {
	Summary
	Widens bool // Any and Listed are added, and Cached is not looked at
}

// Code is OpSummarize.
func (*Summarize) Code() OpCode { return OpSummarize }

// Fields encodes and decodes.
func (o *Summarize) Fields(c *codec.Codec) {
	o.Summary.Fields(c)
	c.Bool(&o.Widens)
}

func (o *Summarize) String() string {
	return fmt.Sprintf("SESSUMMARY(%d,%#x,%d,%d,%t)", o.Session, uint8(o.Any), len(o.Cached), len(o.Listed), o.Widens)
}

func (o *Summarize) apply(s *State, _ *Entry, r *Result) {
	if s.session(o.Session) == nil {
		r.Code = status.Stale
		return
	}
	list := &s.mounts.summaries
	if !o.Widens {
		list.drop(o.Session)
		at, _ := list.find(o.Session)
		*list = slices.Insert(*list, at, Summary{Session: o.Session, Cached: slices.Clone(o.Cached)})
	}
	list.widen(o.Session, o.Any, o.Listed...)
}
