package wire

import (
	"math"
	"slices"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/codec"
	"github.com/varvefs/varve/inode"
)

// This file has all that is particular to the versions without Negotiation, from 79757e4 to ff58a91. They refuse a
// message with more bytes than they expect, so they encode some values as other things:
//
//	field               legacy form
//	Challenge.Name      the message Introduction
//	Write.Note          the message NotedWrite
//	SessionOpen.Lapsed  an element of Held with an inode that cannot exist
//	CommitFile.Filled   elements of Ended without a chunk
//
// Features.AppendFrame and Features.DecodeBody translate, so that other packages see only the fields.
//
// Their handshake shows one feature, PeerNames. They reveal the others by what they send later: see Revealed.

// Legacy are the features of ff58a91. 79757e4 has none.
const Legacy = Known | PeerNames | Holes | Notes | CreateCaps

// Known are the features that ff58a91 lists in Knows.
//
// Deprecated: use Supported.
const Known = Trash | FileFlags | Quotas | Snapshots | Punches | Maintenance

// legacyOffer gives the features of a peer whose first frame has no offer.
func legacyOffer(h Header) Features {
	if h.Kind == KindIntroduction || h.Kind == KindHello && h.Flags&FlagWho != 0 {
		return PeerNames
	}
	return 0
}

// HelloHeader is the header of the Hello of a side that offers f.
func (f Features) HelloHeader() Header {
	if f.Has(PeerNames) {
		return Header{Kind: KindHello, Flags: FlagWho}
	}
	return Header{Kind: KindHello}
}

// Revealed gives the features that a frame reveals of a peer without Negotiation.
func Revealed(h Header, body []byte) Features {
	var m Knows
	switch {
	case h.Kind == KindKnows && DecodeBody(h.Kind, body, &m) == nil:
		return m.Features & Known
	case h.Kind == KindKnowsNotes:
		return Notes
	case h.Kind == KindClock: // the three came with the same version
		return Holes | CreateCaps
	}
	return 0
}

// Exchange is a message that stands for the features of the handshake, with a peer without Negotiation.
type Exchange struct {
	Message Message
	Notice  bool     // else it is a request
	Reveals Features // if the request succeeds
}

// Exchanges gives what a side with the features f sends to a peer without Negotiation.
func (f Features) Exchanges(own, peer Role) []Exchange {
	switch {
	case f&Known == 0:
		return nil
	case own == RoleVoter:
		return []Exchange{{Message: &KnowsNotes{}, Notice: true}, {Message: &Knows{Features: f & Known}, Notice: true}}
	case own == RoleChunkd:
		return []Exchange{{Message: &Knows{Features: f & Snapshots}, Notice: true}}
	case peer == RoleChunkd:
		return []Exchange{{Message: &KnowsNotes{}, Reveals: Notes}}
	}
	return []Exchange{{Message: &Knows{Features: f & Known}}}
}

// Current gives the kind of the message that a frame of kind k is decoded into.
func (k Kind) Current() Kind {
	switch k {
	case KindIntroduction:
		return KindChallenge
	case KindNotedWrite:
		return KindWrite
	}
	return k
}

// toLegacy gives the form of m for a peer without Negotiation, or nil if that is m itself. It does not change m.
func (f Features) toLegacy(m Message) Message {
	switch m := m.(type) {
	case *Challenge:
		if f.Has(PeerNames) {
			return &Introduction{Challenge: *m, Name: m.Name}
		}
	case *Write:
		if m.Note != nil {
			return &NotedWrite{Write: *m, Note: *m.Note}
		}
	case *SessionOpen:
		if m.Lapsed > 0 {
			old := *m
			old.Held = append(slices.Clip(m.Held), Lapsed(m.Lapsed))
			return &old
		}
	case *Commit:
		if slices.ContainsFunc(m.Files, func(f CommitFile) bool { return len(f.Filled) > 0 }) {
			return legacyCommit(m)
		}
	}
	return nil
}

func legacyCommit(m *Commit) *Commit {
	old := &Commit{Once: m.Once, Files: slices.Clone(m.Files)}
	for i := range old.Files {
		f := &old.Files[i]
		f.Ended = slices.Clip(f.Ended)
		for _, p := range f.Filled {
			f.Ended = append(f.Ended, Filled(p.Index, p.Pages))
		}
	}
	return old
}

// decodeLegacyKind fills m from a frame whose kind is the legacy form of m; ok is false for any other kind.
func (f Features) decodeLegacyKind(k Kind, body []byte, m Message) (ok bool, err error) {
	switch m := m.(type) {
	case *Challenge:
		if k == KindIntroduction {
			var old Introduction
			err := f.DecodeBody(k, body, &old)
			*m = old.Challenge
			m.Name = old.Name
			return true, err
		}
	case *Write:
		if k == KindNotedWrite {
			old := &NotedWrite{Write: *m} // m.Sums has room
			err := f.DecodeBody(k, body, old)
			*m = old.Write
			m.Note = &old.Note
			return true, err
		}
	}
	return false, nil
}

// fromLegacy moves the values that a decoded message has in their legacy form to their fields.
func fromLegacy(m Message) {
	switch m := m.(type) {
	case *SessionOpen:
		if d := LapsedOf(m.Held); d > 0 {
			m.Lapsed, m.Held = d, slices.DeleteFunc(m.Held, isLapsed)
		}
	case *Commit:
		for i := range m.Files {
			f := &m.Files[i]
			f.Ended = slices.DeleteFunc(f.Ended, func(e LeaseEnd) bool {
				if e.Chunk == 0 {
					f.Filled = append(f.Filled, PageCount{Index: e.Index, Pages: uint32(e.Version)})
				}
				return e.Chunk == 0
			})
		}
	}
}

// Introduction is the legacy form of a Challenge with a name. It answers a Hello with FlagWho.
//
// Deprecated: use Challenge.Name.
type Introduction struct {
	Challenge
	Name string
}

// Kind implements Message.
func (*Introduction) Kind() Kind { return KindIntroduction }

// Fields implements Message.
func (m *Introduction) Fields(c *codec.Codec) {
	m.Challenge.Fields(c)
	c.Str(&m.Name, maxText)
}

// NotedWrite is the legacy form of a Write with a note.
//
// Deprecated: use Write.Note.
type NotedWrite struct {
	Write
	Note Note
}

// Kind implements Message.
func (*NotedWrite) Kind() Kind { return KindNotedWrite }

// Fields implements Message.
func (m *NotedWrite) Fields(c *codec.Codec) {
	m.Write.Fields(c)
	m.Note.Fields(c)
}

// Lapsed is the legacy form of SessionOpen.Lapsed: milliseconds in the upper half of an inode number.
//
// Deprecated: use SessionOpen.Lapsed.
func Lapsed(d time.Duration) Held {
	return Held{Ino: inode.Ino(max(1, min(d.Milliseconds(), math.MaxUint32))) << 32}
}

func isLapsed(h Held) bool { return h.Ino != 0 && h.Ino<<32 == 0 }

// LapsedOf finds the duration that Lapsed has encoded; 0: there is none.
//
// Deprecated: use SessionOpen.Lapsed.
func LapsedOf(held []Held) time.Duration {
	if i := slices.IndexFunc(held, isLapsed); i >= 0 {
		return time.Duration(held[i].Ino>>32) * time.Millisecond
	}
	return 0
}

// Filled is the legacy form of a PageCount.
//
// Deprecated: use CommitFile.Filled.
func Filled(index, pages uint32) LeaseEnd {
	return LeaseEnd{Index: index, Version: chunk.Version(pages)}
}

// Knows lists the features of the sender for a peer without Negotiation. Package link sends it, and answers it with
// Empty. To learn the features of a peer, use link.Conn.Has.
type Knows struct{ Features Features }

// Kind implements Message.
func (*Knows) Kind() Kind { return KindKnows }

// Fields implements Message.
func (m *Knows) Fields(c *codec.Codec) { codec.Uint(c, &m.Features) }

// KnowsNotes is the legacy form of the feature Notes. As a notice between voters it announces the feature. As a request
// it asks for it: the reply is Empty, or Unsupported, which a master also gives while another master lacks the feature
// (see PingReply.Lacking).
type KnowsNotes struct{}

// Kind implements Message.
func (*KnowsNotes) Kind() Kind { return KindKnowsNotes }

// Fields implements Message.
func (*KnowsNotes) Fields(*codec.Codec) {}
