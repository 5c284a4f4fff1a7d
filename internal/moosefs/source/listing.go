package source

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"path/filepath"

	"github.com/varvefs/varve/internal/moosefs/metadata"
	"github.com/varvefs/varve/internal/moosefs/parallel"
	"golang.org/x/sys/unix"
)

// largeNames is Names for a listing of 4 MB or more, at which a mount of MooseFS 3 closes the connection. Its master
// cannot list in pages: it does not tell where one ends. So the names are read from the mount, which has no cache of
// listings, and the master is asked for the attributes of each.
func (m *Mount) largeNames(ctx context.Context, dir metadata.Ino) ([]metadata.Name, error) {
	var path string
	if err := m.ask(ctx, askPaths, m.about(dir), func(a *answer) { path = filepath.Join(m.root, string(a.bytes(int(a.u32())))) }); err != nil {
		return nil, err
	}
	names, err := m.readDir(path, uint64(be.Uint32(m.about(dir))))
	if err != nil {
		return nil, fmt.Errorf("listing %q: %w; see to that mount, and run the command again", path, err)
	}
	err = parallel.Each(ctx, maxIdle/2, len(names), func(ctx context.Context, i int) error {
		var in metadata.Inode
		err := m.ask(ctx, askAttr, m.about(names[i].Ino, asRoot...), func(a *answer) { a.attr(&in) })
		if names[i].Shown, names[i].Links = in.Attr, in.Links; errors.Is(err, ErrGone) {
			return nil // the walk finds that out, too
		}
		return err
	})
	return names, err
}

// readDir returns names and numbers. It fails if the path leads to another inode.
func (m *Mount) readDir(path string, ino uint64) (names []metadata.Name, err error) {
	fd, err := unix.Open(path, unix.O_RDONLY|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, err
	}
	defer unix.Close(fd)
	var st unix.Stat_t
	if err := unix.Fstat(fd, &st); err != nil {
		return nil, err
	} else if st.Dev != m.device || st.Ino != ino {
		return nil, errors.New("it has just been moved")
	}
	const lengthAt, nameAt = 16, 19 // in a linux_dirent64, which begins with the inode
	for buffer := make([]byte, 1<<16); ; {
		n, err := unix.Getdents(fd, buffer)
		if errors.Is(err, unix.EINTR) {
			continue
		} else if err != nil || n == 0 {
			return names, err
		}
		for b := buffer[:n]; len(b) > 0; b = b[binary.NativeEndian.Uint16(b[lengthAt:]):] {
			if name := unix.ByteSliceToString(b[nameAt:]); name != "." && name != ".." {
				names = append(names, metadata.Name{Name: []byte(name), Ino: metadata.Ino(binary.NativeEndian.Uint64(b))})
			}
		}
	}
}
