package names

import (
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/test/stress/calls"
)

// bystanders are the operations that Beside runs in the background. Each lists or syncs an open directory.
var bystanders = []func(dir *os.File) error{list, list, listLong, (*os.File).Sync, (*os.File).Sync, syncAll}

// Beside starts up to two goroutines for each mount, which list or sync the directory repeatedly until stop is called.
func Beside(dirs []calls.Mount, random *rand.Rand) (stop func() error) {
	var all, begun sync.WaitGroup
	var over atomic.Bool
	errs := make([]error, 2*len(dirs))
	for i := range errs {
		if random.IntN(3) == 0 {
			continue
		}
		use := bystanders[random.IntN(len(bystanders))]
		once := func() {
			dir, err := os.Open(dirs[i/2].Path)
			if err == nil {
				err = errors.Join(use(dir), dir.Close())
			}
			if err != nil {
				errs[i] = fmt.Errorf("a bystander on %v: %w", dirs[i/2], err)
			}
		}
		begun.Add(1)
		all.Go(func() {
			once()
			for begun.Done(); errs[i] == nil && !over.Load(); {
				once()
			}
		})
	}
	begun.Wait()
	return func() error {
		over.Store(true)
		all.Wait()
		return errors.Join(errs...)
	}
}

func list(dir *os.File) error {
	_, err := dir.Readdirnames(0)
	return err
}

// listLong lists a directory and calls lstat on each entry, as ls -l does.
func listLong(dir *os.File) error {
	names, err := dir.Readdirnames(0)
	for _, name := range names {
		if _, failure := os.Lstat(filepath.Join(dir.Name(), name)); !errors.Is(failure, os.ErrNotExist) {
			err = cmp.Or(err, failure)
		}
	}
	return err
}

// syncAll calls syncfs, as sync -f does. It retries after EIO: the kernel reports once that a crashed worker has lost
// pages of any file.
func syncAll(dir *os.File) error {
	err := unix.Syncfs(int(dir.Fd()))
	if err == unix.EIO {
		err = unix.Syncfs(int(dir.Fd()))
	}
	return os.NewSyscallError("syncfs", err)
}
