package fileinfo

import (
	"strings"
	"testing"

	"github.com/varvefs/varve/wire"
)

func TestCodedChunkIsShownWithItsParts(t *testing.T) {
	on := func(state string) []wire.CopyInfo { return []wire.CopyInfo{{Server: "s", Addr: "a:1", State: state}} }
	ch := wire.ChunkInfo{ID: "7", Version: 1, Bare: true, Stripe: &wire.StripeInfo{
		Code: "ec(2,1)", Need: 2, Bytes: 9, Parts: []wire.PartInfo{{Copies: on("valid")}, {}, {Copies: on("damaged")}},
	}}
	const bare = `  chunk 0: 7 version 1
    stripe ec(2,1) of 9 bytes: 1 of 3 parts are valid, and it takes 2 to read it
    part 1 (data): valid on a:1 (s)
    part 2 (data): missing
    part 3 (parity): damaged on a:1 (s)
`
	want := func(text string) {
		t.Helper()
		var got strings.Builder
		if printChunk(&got, &ch); got.String() != text {
			t.Errorf("%s\nwant\n%s", &got, text)
		}
	}
	want(bare)
	ch.Bare = false
	want(bare + "    no overlay copy\n")
	ch.Copies = on("valid")
	want(bare + "    overlay copy 1: valid on a:1 (s)\n")
}
