package wire

// StripeStatus counts what is erasure-coded. In the ChunkStatus that has it, Total counts a coded chunk once and no
// parts, UnderGoal includes Degraded, and Missing includes Lost. Copies includes the parts, and Matrix does not.
type StripeStatus struct {
	Chunks  uint64 `json:"chunks"`  // that are coded
	Stripes uint64 `json:"stripes"` // fewer, where chunks share one since a snapshot
	Parts   uint64 `json:"parts"`   // that these stripes should have

	Degraded   uint64 `json:"degraded"`   // stripes that lack parts, and can be read
	Endangered uint64 `json:"endangered"` // of those: one more loss, and they cannot
	Lost       uint64 `json:"lost"`       // stripes with too few parts to be read
	Misplaced  uint64 `json:"misplaced"`  // parts that share a failure domain with another one, or lack their labels
	Rebuilding uint64 `json:"rebuilding"` // stripes whose parts are being made anew

	Weak   uint64 `json:"weak,omitempty"`   // whole stripes that survive fewer losses than their class asks for
	Uneven uint64 `json:"uneven,omitempty"` // stripes with more than m parts in a rack, of which some are to move

	Waiting    uint64 `json:"waiting"`    // chunks that are to be coded, folded or made copies again; at the last count
	Converting uint64 `json:"converting"` // chunks with which that is being done
}

// StripeInfo is the stripe of one chunk.
type StripeInfo struct {
	Code  string     `json:"code"`  // as in "ec(4,2)"
	Need  int        `json:"need"`  // so many parts are enough to read it; they are the data parts, and come first
	Bytes uint32     `json:"bytes"` // of the chunk, from its beginning, that are taken from the stripe
	Parts []PartInfo `json:"parts"`
}

// PartInfo is one part of a stripe.
type PartInfo struct {
	ID     string     `json:"id"`
	Copies []CopyInfo `json:"copies"` // none: it is lost or away; two while it is moved
}

// StripeCount counts the coded chunks of a file that are in the same condition.
type StripeCount struct {
	Code   string `json:"code"`
	Parts  int    `json:"parts"`       // that a whole stripe has
	Valid  int    `json:"valid_parts"` // that these have
	Copies int    `json:"as_copies"`   // they are as safe as so many copies, and count there in CheckFile.Copies
	Chunks uint64 `json:"chunks"`
}

// WhyFewParts is the MissingChunk.Why of a chunk whose stripe has too few parts left.
const WhyFewParts = "few-parts"

// WhyNewer is the MissingChunk.Why of a chunk whose copies have a later version than the changelog.
const WhyNewer = "newer"
