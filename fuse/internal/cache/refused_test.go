package cache

import (
	"bytes"
	"slices"
	"testing"
)

func TestPagesWithoutRefusedBytes(t *testing.T) {
	const p = 4096
	if PageSize != p {
		t.Skip("the pages have another size")
	}
	for name, test := range map[string]struct {
		refused Span
		stored  int64 // a byte that a program has stored since; 0: none
		want    []Span
	}{
		"elsewhere":    {refused: Span{0, p}, want: []Span{{p, 4 * p}}},
		"inside":       {refused: Span{p + 10, 3*p + 10}, want: []Span{{p, p + 10}, {3*p + 10, 4 * p}}},
		"beyond":       {refused: Span{10, 5 * p}},
		"stored since": {refused: Span{p + 10, 4 * p}, stored: 2*p + 5, want: []Span{{p, p + 10}, {2 * p, 3 * p}}},
	} {
		cache := bytes.Repeat([]byte("o"), 5*p)
		refused := piece{test.refused.Off, bytes.Repeat([]byte("N"), int(test.refused.length()))}
		copy(cache[refused.off:], refused.data)
		cache[test.stored] = 'x'
		var got []Span
		for _, left := range (piece{p, cache[p : 4*p]}).without(refused) {
			if got = append(got, left.span()); !bytes.Equal(left.data, cache[left.off:left.span().End]) {
				t.Errorf("%s: other bytes in %v", name, left.span())
			}
		}
		if !slices.Equal(got, test.want) {
			t.Errorf("%s: %v, want %v", name, got, test.want)
		}
	}
}
