//go:build race

package buffer

// poison overwrites freed buffers in race builds, so that a test which goes on using
// one fails by its contents too. The detector checks a copy at once, but a loop byte by byte.
func poison(b []byte) {
	b[0] = 0xdb
	for n := 1; n < len(b); n *= 2 {
		copy(b[n:], b[:n])
	}
}
