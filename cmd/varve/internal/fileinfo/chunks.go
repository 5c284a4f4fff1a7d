package fileinfo

import (
	"fmt"
	"io"
	"slices"

	"github.com/varvefs/varve/cmd/varve/internal/output"
	"github.com/varvefs/varve/wire"
)

// printChunk shows where the copies and parts of a chunk are.
func printChunk(w io.Writer, ch *wire.ChunkInfo) {
	note, noun := "", "copy"
	if ch.Leased {
		note = ", open for writing"
	}
	if ch.Shared {
		note = ", shared with other files"
	}
	fmt.Fprintf(w, "  chunk %d: %s version %d%s\n", ch.Index, ch.ID, ch.Version, note)
	if ch.Stripe != nil {
		printStripe(w, ch.Stripe)
		noun = "overlay copy"
	}
	for i := range ch.Copies {
		fmt.Fprintf(w, "    %s %d: %s\n", noun, i+1, copyText(&ch.Copies[i]))
	}
	if len(ch.Copies) == 0 && MustHaveCopies(ch) {
		fmt.Fprintf(w, "    no %s\n", noun)
	}
}

func printStripe(w io.Writer, s *wire.StripeInfo) {
	valid, verdict := ValidParts(s), ""
	if valid < s.Need {
		verdict = fmt.Sprintf(", and it takes %d to read it", s.Need)
	}
	fmt.Fprintf(w, "    stripe %s of %d bytes: %d of %d parts are valid%s\n", output.Escape(s.Code), s.Bytes, valid,
		len(s.Parts), verdict)
	for i, part := range s.Parts {
		for k := range part.Copies {
			fmt.Fprintf(w, "    part %d (%s): %s\n", i+1, PartKind(s, i), copyText(&part.Copies[k]))
		}
		if len(part.Copies) == 0 {
			fmt.Fprintf(w, "    part %d (%s): missing\n", i+1, PartKind(s, i))
		}
	}
}

func copyText(k *wire.CopyInfo) string {
	text := fmt.Sprintf("%s on %s (%s)", k.State, k.Addr, k.Server)
	if k.Name != "" {
		text += " host " + output.Printable(k.Name)
	}
	return text
}

// MustHaveCopies reports whether a chunk lacks something if it has no copy. A coded one need not have an overlay, even
// while it is open for writing.
func MustHaveCopies(ch *wire.ChunkInfo) bool { return ch.Stripe == nil || !ch.Bare && !ch.Leased }

// HasValid reports whether one of the copies of a chunk or part is valid.
func HasValid(copies []wire.CopyInfo) bool {
	return slices.ContainsFunc(copies, func(k wire.CopyInfo) bool { return k.State == "valid" })
}

// ValidParts counts the parts of a stripe that have a valid copy.
func ValidParts(s *wire.StripeInfo) (n int) {
	for _, part := range s.Parts {
		if HasValid(part.Copies) {
			n++
		}
	}
	return n
}

// PartKind says what part i of a stripe has.
func PartKind(s *wire.StripeInfo, i int) string {
	if i < s.Need {
		return "data"
	}
	return "parity"
}

// StripeText describes coded chunks that are in the same condition.
func StripeText(c *wire.StripeCount) string {
	return fmt.Sprintf("%s with %d of %d parts", output.Escape(c.Code), c.Valid, c.Parts)
}

// printCheck shows the counts of a check. Coded chunks stand below the copies that they are worth.
func printCheck(w io.Writer, k *wire.CheckFile) {
	for copies, n := range k.Copies {
		if n > 0 {
			fmt.Fprintf(w, " chunks with %d copies: %12d\n", copies, n)
		}
		for i := range k.Stripes {
			if c := &k.Stripes[i]; c.Copies == copies {
				fmt.Fprintf(w, "  of these as %s: %d\n", StripeText(c), c.Chunks)
			}
		}
	}
}
