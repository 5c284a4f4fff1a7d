package state

import (
	"fmt"
	"slices"
	"strings"

	"github.com/varvefs/varve/codec"
)

// OpDescribeVoters needs the feature Release6.
const OpDescribeVoters OpCode = 410

const (
	sectionVoters = "voters"
	maxVoters     = 1024
)

// Voter is what a leader has last heard of a voter. The journal decides who is one.
type Voter struct {
	ID            uint64
	What          uint8 // as in wire.VoterBeat
	Name, Version string
	Features      uint64 // wire.Features
}

// Fields encodes and decodes.
func (v *Voter) Fields(c *codec.Codec) {
	c.U64(&v.ID)
	c.U8(&v.What)
	c.Str(&v.Name, maxText)
	c.Str(&v.Version, maxText)
	c.U64(&v.Features)
}

// VotersOf lists the records of the voters.
func VotersOf(s *State) []Voter { return slices.Clone(s.voters) }

// DescribeVoters replaces those records.
type DescribeVoters struct{ Voters []Voter }

// Code is OpDescribeVoters.
func (*DescribeVoters) Code() OpCode { return OpDescribeVoters }

// Fields encodes and decodes.
func (o *DescribeVoters) Fields(c *codec.Codec) {
	codec.List(c, &o.Voters, maxVoters, 17, func(c *codec.Codec, v *Voter) { v.Fields(c) })
}

func (o *DescribeVoters) String() string {
	var list []string
	for _, v := range o.Voters {
		list = append(list, fmt.Sprintf("%d:%d:%s:%s:%#x", v.ID, v.What, escape(v.Name), escape(v.Version), v.Features))
	}
	return "VOTERS(" + strings.Join(list, ",") + ")"
}

func (o *DescribeVoters) apply(s *State, _ *Entry, _ *Result) { s.voters = slices.Clone(o.Voters) }
