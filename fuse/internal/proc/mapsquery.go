package proc

import (
	"os"
	"unsafe"

	"golang.org/x/sys/unix"
)

// procmapQuery is the argument of the ioctl PROCMAP_QUERY on /proc/PID/maps, which Linux has from 6.11 on.
type procmapQuery struct {
	size, wanted, address          uint64
	start, end, flags, pageSize    uint64
	offset, inode                  uint64
	major, minor, nameSize, idSize uint32
	nameAddress, identifierAddress uint64
}

const (
	procmapIoctl = 0xc0686611

	vmaShared, vmaOrNext, vmaOfFile = 0x08, 0x10, 0x20
)

// queryMappings has the kernel pick the mappings. Their text would cost it a path for each library of the process.
func queryMappings(name string, minor uint32) (list []Mapping, err error) {
	fd, err := unix.Open(name, unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, &os.PathError{Op: "open", Path: name, Err: err}
	}
	defer unix.Close(fd)
	for address := uint64(0); ; {
		q := procmapQuery{wanted: vmaShared | vmaOrNext | vmaOfFile, address: address}
		q.size = uint64(unsafe.Sizeof(q))
		switch _, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(fd), procmapIoctl, uintptr(unsafe.Pointer(&q))); {
		case errno == unix.ENOENT:
			return list, nil
		case errno != 0:
			return nil, errno
		case q.major == 0 && q.minor == minor:
			list = append(list, Mapping{q.inode, int64(q.offset), int64(q.offset + q.end - q.start)})
		}
		address = q.end
	}
}
