package state

import "github.com/varvefs/varve/codec"

// OpBeginDigest is on disk, as all op codes.
const OpBeginDigest OpCode = 300

// BeginDigest changes nothing in the tree. As the first op of a batch it begins the hash chain of package digest.
type BeginDigest struct{}

// Code is OpBeginDigest.
func (*BeginDigest) Code() OpCode { return OpBeginDigest }

// Fields encodes and decodes.
func (*BeginDigest) Fields(*codec.Codec) {}

func (*BeginDigest) String() string { return "BEGINDIGEST()" }

func (*BeginDigest) apply(*State, *Entry, *Result) {}
