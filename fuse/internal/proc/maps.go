package proc

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/varvefs/varve/fuse/internal/timeout"
)

// mapsPatience is how long the mappings of one process may be locked, as by a page fault on another mount that hangs.
const mapsPatience = time.Second

// Mapping is bytes of a file that are mapped shared. A mapping that is read-only now may have been writable.
type Mapping struct {
	Ino      uint64
	Off, End int64
}

// MappedShared returns the inode numbers that processes have mapped shared, on the device 0:minor.
func MappedShared(minor uint32) map[uint64]bool {
	mapped := map[uint64]bool{}
	names, _ := filepath.Glob("/proc/[0-9]*/maps")
	for _, name := range names {
		list, _ := readMappings(name, minor)
		for _, m := range list {
			mapped[m.Ino] = true
		}
	}
	return mapped
}

// Mappings returns those of a thread's process on the device 0:minor.
func Mappings(thread, minor uint32) ([]Mapping, error) {
	if !isOwn() {
		return nil, os.ErrNotExist
	}
	return readMappings(fmt.Sprintf("/proc/%d/maps", thread), minor)
}

func readMappings(name string, minor uint32) ([]Mapping, error) {
	var list []Mapping
	err := timeout.Run(mapsPatience, func() (err error) {
		if list, err = queryMappings(name, minor); err != nil {
			list, err = parseMappings(name, minor)
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	return list, nil
}

func parseMappings(name string, minor uint32) (list []Mapping, err error) {
	const addresses, rights, offset, device, number = 0, 1, 2, 3, 4 // fields in proc_pid_maps(5)
	text, err := os.ReadFile(name)
	if err != nil {
		return nil, err
	}
	own := fmt.Sprintf("00:%02x", minor)
	for line := range strings.Lines(string(text)) {
		if !strings.Contains(line, own) {
			continue
		}
		f := strings.Fields(line)
		if len(f) > number && f[device] == own && strings.HasSuffix(f[rights], "s") {
			first, behind, _ := strings.Cut(f[addresses], "-")
			ino, _ := strconv.ParseUint(f[number], 10, 64)
			list = append(list, Mapping{ino, hex(f[offset]), hex(f[offset]) + hex(behind) - hex(first)})
		}
	}
	return list, nil
}

func hex(text string) int64 {
	n, _ := strconv.ParseInt(text, 16, 64)
	return n
}
