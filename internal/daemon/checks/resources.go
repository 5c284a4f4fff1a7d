package checks

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/internal/security/auth"
	"github.com/varvefs/varve/internal/units"
	"github.com/varvefs/varve/memory"
)

// pollEvery is how often resources are looked at.
const pollEvery = 2 * time.Second

// Poll calls look at once and then again and again, until stop is closed.
func Poll(stop <-chan struct{}, look func()) {
	t := time.NewTicker(pollEvery)
	defer t.Stop()
	for {
		look()
		select {
		case <-stop:
			return
		case <-t.C:
		}
	}
}

// Process runs the checks that every daemon has, and returns the bytes of memory that the process uses, resident or
// swapped. keys may be nil.
func (s *Set) Process(keys *auth.Keyring) (used uint64) { return s.Master(keys, nil) }

// Master is Process for a daemon whose metadata has a memory limit. metadata may be nil.
func (s *Set) Master(keys *auth.Keyring, metadata *Use) (used uint64) {
	if keys != nil {
		s.Trouble(KeyFile, keys.Now().Files.Trouble)
	}
	s.Report(Descriptors, NoDescriptors())
	used, _ = sumOf("/proc/self/status", "VmRSS", "VmSwap")
	process := Use{Used: used, Limit: uint64(memory.Available())}
	if free, ok := sumOf("/proc/meminfo", "MemAvailable"); ok {
		process.Limit = min(process.Limit, used+free)
	}
	process.Text = fmt.Sprintf("it has %s of the %s that it can get", units.Bytes(used), units.Bytes(process.Limit))
	switch was := slices.ContainsFunc(s.Failures(), func(f Failure) bool { return f.Kind == Memory }); {
	case process.Short(was):
		s.Trouble(Memory, process.Text)
	case metadata != nil && metadata.Short(was):
		s.Trouble(Memory, metadata.Text)
	default:
		s.Report(Memory, nil)
	}
	return used
}

// SpareMemory is how many more bytes a cache may take, or if negative should give back, so that the host keeps some
// memory free and the process stays clear of its limit and of the check Memory.
func SpareMemory() int64 {
	used, _ := sumOf("/proc/self/status", "VmRSS", "VmSwap")
	all := memory.Available()
	spare := all/4*3 - int64(used)
	if free, ok := sumOf("/proc/meminfo", "MemAvailable"); ok {
		spare = min(spare, int64(free)-all/8, int64(used+free)/4*3-int64(used))
	}
	return spare
}

// Voter checks that a master or metalogger has enough free space in dir. image is the size of its newest image.
func (s *Set) Voter(dir string, image uint64) {
	var fs unix.Statfs_t
	if unix.Statfs(dir, &fs) == nil && fs.Blocks > 0 {
		s.Report(Space, spaceShort(dir, fs.Bavail*uint64(fs.Bsize), fs.Blocks*uint64(fs.Bsize), image))
	}
}

// Trouble is Report for a failure that is given as text; "" means success.
func (s *Set) Trouble(kind Kind, text string) {
	var err error
	if text != "" {
		err = errors.New(text)
	}
	s.Report(kind, err)
}

// NoDescriptors returns an error if the process lacks a descriptor for one more file.
func NoDescriptors() error {
	f, err := os.Open(os.DevNull)
	if err == nil {
		_ = f.Close()
	} else if errors.Is(err, unix.EMFILE) || errors.Is(err, unix.ENFILE) {
		return errors.Unwrap(err)
	}
	return nil
}

// Use is how much of a limit of memory is used, in bytes.
type Use struct {
	Used, Limit uint64
	Text        string // describes the use, for the message of a failing check
}

// Short reports whether less than a fifth is free, or a quarter if memory was short before: the garbage collector's
// cycle must not make a check flap.
func (u Use) Short(before bool) bool {
	return u.Used > u.Limit/5*4 || before && u.Used > u.Limit/4*3
}

// spaceShort returns an error unless there is room for the next image, plus a twentieth of the disk, up to 2 GiB, for
// the changelog.
func spaceShort(dir string, free, total, image uint64) error {
	want := image + min(total/20, 2<<30)
	if free >= want {
		return nil
	}
	return fmt.Errorf("%s has %s free, and needs %s for the next image and the changelog",
		dir, units.Bytes(free), units.Bytes(want))
}

// sumOf adds up lines of a file of /proc that are in kB, and returns bytes.
func sumOf(file string, keys ...string) (bytes uint64, found bool) {
	text, _ := os.ReadFile(file)
	for _, key := range keys {
		var kB uint64
		_, rest, _ := strings.Cut(string(text), "\n"+key+":")
		if _, err := fmt.Sscan(rest, &kB); err == nil {
			bytes, found = bytes+kB<<10, true
		}
	}
	return bytes, found
}
