package replica

import (
	"math"
	"slices"
	"testing"
)

const gb = 1 << 30

// settle moves a GiB at a time until nothing is to be moved. No disk may both give and take.
func settle(t *testing.T, r *Rebalancer, disks []DiskUse) (used []float64) {
	t.Helper()
	always := func(uint64) bool { return true }
	gave, took := map[uint64]bool{}, map[uint64]bool{}
	for {
		from, to, ok := r.Next(disks, always, always)
		if !ok {
			break
		}
		if gave[from], took[to] = true, true; took[from] || gave[to] {
			t.Fatalf("data moves twice, from %d to %d: %+v", from, to, disks)
		}
		n := min(Budget(disks, from, to), disks[from].Used, gb)
		if n == 0 {
			t.Fatalf("no budget from %d to %d: %+v", from, to, disks)
		}
		disks[from].Used -= n
		disks[to].Used += n
	}
	for _, d := range disks {
		used = append(used, 100*float64(d.Used)/float64(d.Total))
	}
	return used
}

func TestRebalancer(t *testing.T) {
	disk := func(labels string, size, percent uint64) DiskUse {
		mark := labels[0]
		return DiskUse{Labels: labels[1:], Total: size * gb, Used: size * gb * percent / 100, Empty: mark == '<', Fill: mark == '>'}
	}
	for name, k := range map[string]struct {
		disks []DiskUse
		want  []float64
	}{
		"new disk":        {[]DiskUse{disk(" a", 1000, 80), disk(" a", 1000, 80), disk(" a", 2000, 0)}, []float64{40, 40, 40}},
		"nearly even":     {[]DiskUse{disk(" a", 1000, 54), disk(" a", 1000, 50)}, []float64{54, 50}},
		"just uneven":     {[]DiskUse{disk(" a", 1000, 56), disk(" a", 1000, 50)}, []float64{53, 53}},
		"other labels":    {[]DiskUse{disk(" a", 1000, 80), disk(" b", 1000, 0), disk(" b", 1000, 20)}, []float64{80, 10, 10}},
		"all nearly full": {[]DiskUse{disk(" a", 1000, 100), disk(" a", 1000, 86)}, []float64{98, 88}},
		"empty one":       {[]DiskUse{disk("<a", 1000, 40), disk(" a", 1000, 10), disk(" a", 1000, 30)}, []float64{0, 40, 40}},
		"empty the only":  {[]DiskUse{disk("<a", 1000, 40), disk(" b", 1000, 0)}, []float64{40, 0}},
		"fill one":        {[]DiskUse{disk(">a", 1000, 8), disk(" a", 1000, 60), disk(" a", 1000, 60)}, []float64{88, 20, 20}},
		"one to another":  {[]DiskUse{disk("<a", 1000, 40), disk(">a", 1000, 0), disk(" a", 1000, 30)}, []float64{0, 40, 30}},
	} {
		t.Run(name, func(t *testing.T) {
			for i := range k.disks {
				k.disks[i].ID = uint64(i)
			}
			got := settle(t, new(Rebalancer), k.disks)
			if !slices.EqualFunc(got, k.want, func(a, b float64) bool { return math.Abs(a-b) <= 1 && (b > 0 || a == 0) }) {
				t.Errorf("the disks end at %.1f percent, want %v", got, k.want)
			}
		})
	}
}
