package calls

import (
	"errors"
	"fmt"
	"io"
	"math/rand/v2"

	"golang.org/x/sys/unix"
)

// repeat calls part until n bytes are transferred or a call transfers none. A signal can cut splice, sendfile and
// copy_file_range short.
func repeat(n int, part func(done int) (int, error)) (done int, err error) {
	for done < n {
		more, err := again(func() (int, error) { return part(done) })
		if err != nil || more == 0 {
			return done, err
		}
		done += more
	}
	return done, nil
}

// throughPipe makes a pipe, and calls move with successive parts of b that fit into the pipe.
func throughPipe(b []byte, move func(r, w int, part []byte) (int, error)) (int, error) {
	var p [2]int
	if err := unix.Pipe2(p[:], unix.O_CLOEXEC); err != nil {
		return 0, err
	}
	defer unix.Close(p[0])
	defer unix.Close(p[1])
	room, err := unix.FcntlInt(uintptr(p[0]), unix.F_GETPIPE_SZ, 0)
	if err != nil {
		return 0, err
	}
	return repeat(len(b), func(done int) (int, error) { return move(p[0], p[1], b[done:min(len(b), done+room)]) })
}

func spliceOut(fd int, b [][]byte, off int64) (int, error) {
	return throughPipe(b[0], func(r, w int, part []byte) (int, error) {
		n, err := unix.Splice(fd, &off, w, nil, len(part), 0)
		if err != nil {
			return 0, err
		}
		return unix.Read(r, part[:n])
	})
}

func spliceIn(fd int, b [][]byte, off int64) (int, error) {
	return throughPipe(b[0], func(r, w int, part []byte) (int, error) {
		n, err := unix.Write(w, part)
		if err != nil {
			return 0, err
		}
		return repeat(n, func(done int) (int, error) {
			more, err := unix.Splice(r, nil, fd, &off, n-done, 0)
			return int(more), err
		})
	})
}

func sendfile(to, from int, off int64, n int) (int, error) {
	return repeat(n, func(done int) (int, error) { return unix.Sendfile(to, from, &off, n-done) })
}

func sendOut(fd int, b [][]byte, off int64) (int, error) {
	return withMemory(nil, func(memory int) (int, error) {
		if _, err := sendfile(memory, fd, off, len(b[0])); err != nil {
			return 0, err
		}
		return pread(memory, b, 0)
	})
}

func sendIn(fd int, b [][]byte, _ int64) (int, error) {
	return withMemory(b[0], func(memory int) (int, error) { return sendfile(fd, memory, 0, len(b[0])) })
}

func sendWithin(_ *File, fd int, a Args) (Result, error) {
	if _, err := unix.Seek(fd, a.Off, io.SeekStart); err != nil {
		return Result{}, err
	}
	return a.wrote(sendfile(fd, fd, a.From, int(a.N)))
}

func copyRange(from int, fromOff int64, to int, toOff, n int64) (int, error) {
	return repeat(int(n), func(done int) (int, error) { return unix.CopyFileRange(from, &fromOff, to, &toOff, int(n)-done, 0) })
}

func copyWithin(_ *File, fd int, a Args) (Result, error) {
	return a.wrote(copyRange(fd, a.From, fd, a.Off, a.N))
}

func copyIn(f *File, fd int, a Args) (Result, error) {
	return a.wrote(f.withSibling(a.Data, func(sibling int) (int, error) { return copyRange(sibling, 0, fd, a.Off, a.N) }))
}

func copyOut(f *File, fd int, a Args) (Result, error) {
	b := make([]byte, a.N)
	n, err := f.withSibling(nil, func(sibling int) (int, error) {
		copied, err := copyRange(fd, a.Off, sibling, 0, a.N)
		if err != nil {
			return 0, err
		}
		n, err := unix.Pread(sibling, b, 0)
		if err == nil && n != copied {
			err = fmt.Errorf("a copy of %#x bytes has %#x", copied, n)
		}
		return n, err
	})
	return Result{Data: b[:max(n, 0)]}, err
}

// siblingName is an unused path in the file's directory.
func (f *File) siblingName() string { return fmt.Sprintf("%s.%x", f.Path, rand.Uint64()) }

// withSibling creates a temporary file with the data in f's directory, calls use with it, and removes it.
func (f *File) withSibling(data []byte, use func(fd int) (int, error)) (int, error) {
	path := f.siblingName()
	fd, err := Open(path, unix.O_RDWR|unix.O_CREAT|unix.O_EXCL)
	if err != nil {
		return 0, err
	}
	n, err := fillAndUse(fd, data, use)
	return n, errors.Join(err, unix.Unlink(path))
}
