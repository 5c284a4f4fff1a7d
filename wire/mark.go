package wire

import (
	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/codec"
)

func markFields(c *codec.Codec, m *chunk.Mark) {
	c.U64(&m.Term)
	c.U64(&m.Index)
}

// BeatReply answers a Beat in place of Empty, with the feature Marks.
type BeatReply struct {
	Mark chunk.Mark // how far the changelog has come; zero: this master does not say
}

// Kind implements Message.
func (*BeatReply) Kind() Kind { return KindBeatReply }

// Fields implements Message.
func (m *BeatReply) Fields(c *codec.Codec) { markFields(c, &m.Mark) }
