package fuse

import (
	"bytes"
	"slices"
	"testing"
)

func TestPagesWithoutRefusedBytes(t *testing.T) {
	const p = 4096
	if pageSize != p {
		t.Skip("the pages have another size")
	}
	for name, test := range map[string]struct {
		refused span
		stored  int64 // a byte that a program has stored since; 0: none
		want    []span
	}{
		"elsewhere":    {refused: span{0, p}, want: []span{{p, 4 * p}}},
		"inside":       {refused: span{p + 10, 3*p + 10}, want: []span{{p, p + 10}, {3*p + 10, 4 * p}}},
		"beyond":       {refused: span{10, 5 * p}},
		"stored since": {refused: span{p + 10, 4 * p}, stored: 2*p + 5, want: []span{{p, p + 10}, {2 * p, 3 * p}}},
	} {
		cache := bytes.Repeat([]byte("o"), 5*p)
		refused := piece{test.refused.off, bytes.Repeat([]byte("N"), int(test.refused.length()))}
		copy(cache[refused.off:], refused.data)
		cache[test.stored] = 'x'
		var got []span
		for _, left := range (piece{p, cache[p : 4*p]}).without(refused) {
			if got = append(got, left.span()); !bytes.Equal(left.data, cache[left.off:left.span().end]) {
				t.Errorf("%s: other bytes in %v", name, left.span())
			}
		}
		if !slices.Equal(got, test.want) {
			t.Errorf("%s: %v, want %v", name, got, test.want)
		}
	}
}
