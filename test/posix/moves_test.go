package posix_test

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"
)

// testMovedIntoContended: a name that the kernel caches is moved to where the master revokes no names.
func testMovedIntoContended(t *testing.T, p pair) {
	a, b := p.at("shared")
	must(t, os.Mkdir(a, 0o755))
	for i := range 10 {
		name := fmt.Sprint("file", i)
		own := filepath.Join(p.a, fmt.Sprint("own", i))
		must(t, os.Mkdir(own, 0o755))
		write(t, filepath.Join(own, name), "mine")
		write(t, filepath.Join(a, name), "old")
		write(t, filepath.Join(b, name+"-theirs"), "")
		flags := uint(i % 2 * unix.RENAME_EXCHANGE)
		must(t, unix.Renameat2(unix.AT_FDCWD, filepath.Join(own, name), unix.AT_FDCWD, filepath.Join(a, name), flags))
		must(t, os.Rename(filepath.Join(b, name), filepath.Join(b, name+"-taken")))
		exists(t, filepath.Join(a, name), false)
	}
}
