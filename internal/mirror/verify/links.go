package verify

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"io"
	"os"
	"sync"
)

const linksInMemory = 1 << 20

// links pairs the inodes that have several names, by the low halves of their numbers. Link counts prove nothing, since
// they include names outside the directory. Beyond a limit the pairs go into a sparse file, which has a cell for each
// inode of each site.
type links struct {
	mu    sync.Mutex
	limit int
	cells map[int64]uint32 // by offset; 0: not met yet
	file  *os.File
}

// meet notes the inodes of a name. again: another name had the same two. odd names a site at which it had only the one.
func (l *links) meet(inodes pair[uint32]) (again bool, odd string, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	again = true
	for site, own := range inodes {
		before, err := l.setOnce(int64(own)*8+int64(site)*4, inodes[1-site])
		if err != nil {
			return false, "", fmt.Errorf("noting hard links: %w; set TMPDIR to a directory with room", err)
		}
		if before != inodes[1-site] {
			if again = false; before != 0 {
				odd = siteNames[site]
			}
		}
	}
	return again, odd, nil
}

// setOnce returns what a cell had, and fills it if that is 0.
func (l *links) setOnce(off int64, partner uint32) (before uint32, err error) {
	if l.cells == nil {
		l.cells = map[int64]uint32{}
	}
	if before = l.cells[off]; before != 0 {
		return before, nil
	}
	if len(l.cells) < l.limit {
		l.cells[off] = partner
		return 0, nil
	}
	if err := l.open(); err != nil {
		return 0, err
	}
	var cell [4]byte
	if _, err := l.file.ReadAt(cell[:], off); err != nil && err != io.EOF {
		return 0, err
	}
	if before = binary.LittleEndian.Uint32(cell[:]); before == 0 {
		_, err = l.file.WriteAt(binary.LittleEndian.AppendUint32(cell[:0], partner), off)
	}
	return before, err
}

func (l *links) open() (err error) {
	if l.file != nil {
		return nil
	}
	if l.file, err = os.CreateTemp(cmp.Or(os.Getenv("TMPDIR"), "/var/tmp"), "varve-links-"); err != nil { // /tmp may be memory
		return err
	}
	return os.Remove(l.file.Name())
}

func (l *links) close() {
	if l.file != nil {
		_ = l.file.Close() // it has no name
	}
}
