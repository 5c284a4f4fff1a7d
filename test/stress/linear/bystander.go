package linear

import (
	"bytes"
	"math/rand/v2"
	"time"

	"golang.org/x/sys/unix"
)

// scribble writes unaligned blocks before the first record of a Mix.Parallel file, until it is stopped. So its mount
// competes for the chunk with the records, yet may be killed: no checked call depends on these bytes.
func scribble(path string, random *rand.Rand, stop <-chan struct{}) (writes int64) {
	const most, span = 50_000, 1 << 20
	block := bytes.Repeat([]byte{0xff}, most)
	fd, err := unix.Open(path, unix.O_CLOEXEC|unix.O_WRONLY, 0)
	if err != nil {
		return 0
	}
	defer func() { _ = unix.Close(fd) }()
	for ; ; writes++ {
		if _, err := unix.Pwrite(fd, block[:1+random.IntN(most)], Base-most-random.Int64N(span)); err != nil {
			return writes
		}
		select {
		case <-stop:
			return writes + 1
		case <-time.After(time.Duration(random.IntN(4000)) * time.Microsecond):
		}
	}
}
