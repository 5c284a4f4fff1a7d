package series

import "testing"

func TestFollows(t *testing.T) {
	for previous, name := range map[string]string{
		"0": "1", "9": "10", "f19": "f20", "3.99": "3.100", "img0099.jpg": "img0100.jpg", "a9.h5": "a10.h5", "1-of-8": "2-of-8",
	} {
		if suffix, ok := Follows(previous, name); !ok || Next(previous, suffix) != name {
			t.Errorf("%q does not follow %q", name, previous)
		}
	}
	for _, pair := range [][2]string{{"", ""}, {"", "1"}, {"a", ""}, {"1", "1"}, {"1", "3"}, {"a", "b"}, {"a1", "b2"}, {"09", "010"}} {
		if _, ok := Follows(pair[0], pair[1]); ok {
			t.Errorf("%q follows %q", pair[1], pair[0])
		}
	}
	for _, suffix := range []int{-1, 1, 2, 3} {
		if next := Next("a1", suffix); next != "" {
			t.Errorf("with a suffix of %d bytes: %q", suffix, next)
		}
	}
}
