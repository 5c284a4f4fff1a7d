package segment

import (
	"errors"
	"fmt"
	"io/fs"

	"github.com/varvefs/varve/engine"
)

// Identify reads whose store is on a disk, and its epoch, without opening the store. It changes nothing.
func Identify(d engine.Disk) (id Identity, epoch uint64, err error) {
	f, err := d.Open(superName)
	if errors.Is(err, fs.ErrNotExist) {
		if err = noContainers(d); err == nil {
			err = fmt.Errorf("it has files but holds no store (%s: %w); a new disk must be empty", superName, fs.ErrNotExist)
		}
	}
	if err != nil {
		return id, 0, err
	}
	p, err := readSuper(f)
	if err == errBlank {
		err = fmt.Errorf("%s: it was never written: %w", superName, fs.ErrNotExist)
	}
	return p.id, p.epoch, errors.Join(err, f.Close())
}
