package inspect

import (
	"slices"
	"testing"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/internal/security/access"
	"github.com/varvefs/varve/master/internal/pipeline/pipelinetest"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/wire"
)

// present has one copy of each chunk in it.
type present []chunk.ID

func (p present) Valid(id chunk.ID) []chunk.Server {
	if slices.Contains(p, id) {
		return []chunk.Server{1}
	}
	return nil
}

func (p present) Describe(id chunk.ID) []wire.CopyInfo {
	return make([]wire.CopyInfo, len(p.Valid(id)))
}

func TestCodedChunks(t *testing.T) {
	const size = 4 << 20
	h := pipelinetest.New(t)
	file := h.Create("f", 0, size)
	parts, who, args := h.Code(file, 4, 2).Parts, &access.Caller{Tree: h.State}, wire.InoArgs{Ino: uint64(file)}
	for lost, copies := range []int{3, 2, 1, 0, 0} {
		tree := Tree{State: h.State, Replicas: present(parts[lost:])}
		check, err := tree.CheckFile(who, args)
		want := wire.StripeCount{Code: "ec(4,2)", Parts: 6, Valid: 6 - lost, Copies: copies, Chunks: 1}
		if err != nil || check.Copies[copies] != 1 || !slices.Equal(check.Stripes, []wire.StripeCount{want}) {
			t.Errorf("without %d parts: %+v, %v", lost, check, err)
		}
		if a, _ := h.State.Attr(file); tree.Stored(&a) != uint64(6-lost)*size/4 {
			t.Errorf("without %d parts %d bytes are stored", lost, tree.Stored(&a))
		}
	}
	tree := Tree{State: h.State, Replicas: present(parts[1:])}
	info, err := tree.FileInfo(who, args)
	if err != nil {
		t.Fatal(err)
	}
	if c := info.Chunks[0]; !c.Bare || c.Stripe.Need != 4 || c.Stripe.Bytes != size || len(c.Stripe.Parts) != 6 ||
		len(c.Stripe.Parts[0].Copies) != 0 || len(c.Stripe.Parts[5].Copies) != 1 {
		t.Errorf("%+v with %+v", c, c.Stripe)
	}
	h.Apply(&state.Lease{Ino: file, Count: 1})
	if check, _ := tree.CheckFile(who, args); check.Copies[2] != 1 {
		t.Errorf("an overlay that need not exist yet is missed: %+v", check)
	}
	h.Finish(file, size)
	if check, _ := tree.CheckFile(who, args); check.Copies[0] != 1 {
		t.Errorf("a lost overlay is not missed: %+v", check)
	}
}
