package wire

import (
	"fmt"
	"testing"
)

func TestNameFilter(t *testing.T) {
	for _, names := range []int{0, 1, 100, 4096, MaxFiltered} {
		f := NewNameFilter(names)
		for i := range names {
			f.Add(fmt.Sprint("out.", i))
		}
		const others = 10000
		unsure := 0
		for i := range names + others {
			if lacks := f.Lacks(fmt.Sprint("out.", i)); lacks && i < names {
				t.Fatalf("the filter of %d names lacks number %d", names, i)
			} else if !lacks && i >= names {
				unsure++
			}
		}
		if names > 1 && unsure > others/100 {
			t.Errorf("the filter of %d names may have %d of %d others", names, unsure, others)
		}
	}
	if NameFilter(nil).Lacks("a") {
		t.Error("no filter knows that a name is absent")
	}
}

// The bits of a name are part of the protocol.
func TestNameFilterBits(t *testing.T) {
	f := NewNameFilter(4)
	f.Add("a")
	f.Add("result.17")
	if got := fmt.Sprintf("%x", []byte(f)); got != "0140101080002001" {
		t.Errorf("the filter is %s", got)
	}
}
