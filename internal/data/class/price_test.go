package class

import (
	"math"
	"testing"
)

func TestPrices(t *testing.T) {
	price := func(text string) Price { return Under(MustParse(text)).Price() }
	for _, c := range []struct {
		price       Price
		long, short uint64 // what 1200 bytes cost
	}{
		{Price{}, 0, 0},
		{Of(2).Price(), 2400, 2400},
		{price("ec(4,2)"), 1800, 3600},
		{price("ec(8,1)").Dearer(price("ec(16,3)")), 1425, 4800},
		{price("ec(4,2)").Dearer(price("2")), 2400, 3600},
		{price("1").Dearer(price("ec(3,1)")), 1600, 2400},
		{Price{}.Dearer(price("ec(3,1)")), 1600, 2400},
	} {
		long, short, mixed := c.price.Of(1200, 0), c.price.Of(1200, 1200), c.price.Of(2400, 1200)
		if long != c.long || short != c.short || mixed != long+short || long > 0 && c.price.Fit(long) != 1200 {
			t.Errorf("%+v: %d, %d and %d; %d fit", c, long, short, mixed, c.price.Fit(long))
		}
	}
	if fit := price("ec(4,2)").Fit(math.MaxUint64); fit != math.MaxUint64/3*2 {
		t.Errorf("%d bytes fit into all that can be counted", fit)
	}
}

func TestCodesRankBelowTheirCopies(t *testing.T) {
	ascending := []string{"ec(8,1)", "ec(4,1)", "2", "ec(4,1) apart=rack", "ec(16,2)", "ec(4,2)", "3", "ec(4,3)"}
	for i, low := range ascending {
		for _, high := range ascending[i+1:] {
			if a, b := Under(MustParse(low)), Under(MustParse(high)); Compare(a, b) >= 0 || Compare(b, a) <= 0 {
				t.Errorf("%s does not rank below %s", low, high)
			}
		}
	}
}
