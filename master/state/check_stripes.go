package state

import (
	"fmt"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/data/stripe"
)

// part checks a chunk slot that belongs to no file.
func (c *refs) part(i uint32) {
	b, k := &c.s.stripes, c.s.chunks.at(i)
	if ^k.owner == 0 {
		if at := k.detail; at >= b.reserved.n || b.reserved.read(at >> pageShift)[at&pageMask] != i {
			c.fail("reserved chunk %d is not at place %d of their list", i, at)
		}
		return
	}
	if c.in(^k.owner, b.recs.n, true, "inode or stripe of a chunk", i); c.err == nil && b.recs.at(^k.owner).chunk == 0 {
		c.fail("part %d is of stripe %d, which is free", i, ^k.owner)
	}
}

// noParts checks that a file has no part among its chunks: its record would be misread.
func (c *refs) noParts(i uint32) {
	s, n := c.s, c.s.inodes.at(i)
	if c.inode(i); c.err != nil || n.kind() != inode.File {
		return
	}
	t := s.chunkTree(n)
	if c.tree(t, s.chunks.n, "chunks", i); c.err != nil {
		return
	}
	s.nodes.ascend(&t, 0, top(t.height), func(_ uint64, slot uint32) bool {
		if StripesOf(s).isPart(slot) {
			c.fail("inode %d has chunk %d, which is a part", i, slot)
		}
		return c.err == nil
	})
}

// stripeLinks checks what a stripeRec in use refers to, and reports whether that may be followed.
func (c *refs) stripeLinks(i uint32) bool {
	s, t := c.s, StripesOf(c.s)
	c.in(i, s.stripes.recs.n, true, "stripe", i)
	if c.err != nil {
		return false
	}
	r := t.at(i)
	c.in(r.chunk, s.chunks.n, true, "chunk of a stripe", i)
	if r.detailed() {
		c.in(r.link, s.stripes.details.n, true, "detail of a stripe", i)
	}
	if c.err == nil && (s.chunks.at(r.chunk).owner == 0 || t.isPart(r.chunk)) {
		c.fail("stripe %d is of chunk %d, which is in no file", i, r.chunk)
	}
	return c.err == nil
}

// stripe checks a stripeRec, its place in the ring, and its parts.
func (c *refs) stripe(i uint32) {
	s, t := c.s, StripesOf(c.s)
	if t.at(i).chunk == 0 || !c.stripeLinks(i) {
		return
	}
	d := t.detail(i)
	if d.hidden != 0 {
		c.blob(d.hidden, stripe.HiddenSize, i)
	}
	if !c.stripeLinks(d.next) {
		return
	}
	if behind := t.detail(d.next); behind.prev != i || behind.first != d.first {
		c.fail("stripe %d is followed by %d, which follows %d or has other parts", i, d.next, behind.prev)
	}
	n := 0
	for part := d.first; part != 0 && n <= stripe.MaxParts && c.err == nil; n++ {
		if c.in(part, s.chunks.n, true, "part of a stripe", i); c.err != nil {
			return
		}
		k := s.chunks.at(part)
		if !t.isPart(part) || ^k.owner == 0 || k.owner != s.chunks.at(d.first).owner {
			c.fail("stripe %d has chunk %d, which is no part of it", i, part)
		}
		part = k.detail
	}
	if r := t.at(i); !stripe.Of(r.k(), n).Valid() || r.valid() > r.length() || r.length() > chunk.Size {
		c.fail("stripe %d has %d parts, %d for data, and %d of %d bytes", i, n, r.k(), r.valid(), r.length())
	}
}

// stripeLists checks the index of stripes, the free lists and the list of reserved chunks.
func (c *refs) stripeLists() {
	s, b, steps := c.s, &c.s.stripes, uint32(0)
	for i := uint32(0); i < b.byChunk.buckets && c.err == nil; i++ {
		head := b.byChunk.heads.read(i >> pageShift)[i&pageMask]
		for rec := head; rec != 0 && c.stripeLinks(rec); rec = b.recs.at(rec).next {
			if steps++; steps > b.recs.n {
				c.fail("the index of stripes has a circle")
			}
		}
	}
	if steps != b.byChunk.count {
		c.fail("%d stripes, %d in their index", b.byChunk.count, steps)
	}
	for _, list := range []struct {
		*stack
		limit uint32
		what  string
	}{
		{&b.recs.free, b.recs.n, "free stripe"},
		{&b.details.free, b.details.n, "free detail of a stripe"},
		{&b.reserved, s.chunks.n, "reserved chunk"},
	} {
		for i := range list.n {
			c.in(list.read(i >> pageShift)[i&pageMask], list.limit, true, list.what, i)
		}
	}
}

// stripes checks that each stripe is found by its chunk, and that each part is in the stripe that it names.
func (c *checker) stripes() error {
	s, t, b := c.s, StripesOf(c.s), &c.s.stripes
	var live, details, reserved uint32
	var parts uint64
	for rec := uint32(1); rec < b.recs.n; rec++ {
		if t.at(rec).chunk == 0 {
			continue
		}
		live++
		if t.at(rec).detailed() {
			details++
		}
		if err := c.stripe(rec); err != nil {
			return fmt.Errorf("stripe %d: %w", rec, err)
		}
	}
	for slot := uint32(1); slot < s.chunks.n; slot++ {
		if ^s.chunks.at(slot).owner == 0 {
			reserved++
		} else if t.isPart(slot) {
			parts++
		}
	}
	switch listed := t.countParts(); {
	case live != b.recs.live() || details != b.details.live():
		return fmt.Errorf("%d stripes and %d details of them, %d and %d in use",
			b.recs.live(), b.details.live(), live, details)
	case parts != listed || parts != b.parts:
		return fmt.Errorf("%d parts, %d in stripes, %d counted", parts, listed, b.parts)
	case reserved != b.reserved.n:
		return fmt.Errorf("%d reserved chunks, %d in their list", reserved, b.reserved.n)
	}
	return nil
}

func (c *checker) stripe(rec uint32) error {
	s, t := c.s, StripesOf(c.s)
	r, d := t.at(rec), t.detail(rec)
	if d.hidden != 0 {
		c.blob(stripe.HiddenSize)
	}
	named := false
	for other := range t.ring(rec) {
		if named = s.chunks.at(d.first).owner == ^other; named {
			break
		}
	}
	switch {
	case t.find(r.chunk) != rec || s.aliasOf(r.chunk) != 0:
		return fmt.Errorf("its chunk %d is an alias, or has stripe %d", r.chunk, t.find(r.chunk))
	case !named:
		return fmt.Errorf("its parts are those of stripe %d", ^s.chunks.at(d.first).owner)
	case r.detailed() && d.next == rec && d.hidden == 0:
		return fmt.Errorf("its detail %d says nothing", r.link)
	case r.bare() && (s.leaseOf(r.chunk) != 0 || s.versionOf(r.chunk) != 1):
		return fmt.Errorf("its chunk %d is bare, and leased or above version 1", r.chunk)
	}
	return nil
}
