package client

import (
	"errors"
	"fmt"
	"os"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/client/meta"
)

// intentFile is the intent log in a file that is mapped into memory.
type intentFile struct {
	*meta.Intents
	file *os.File
	mem  []byte
}

var errIntentsBusy = errors.New("another process has it")

// openIntents opens or makes an intent log and keeps other processes out.
func openIntents(path string) (*intentFile, error) {
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	log := &intentFile{file: f}
	if err := log.load(); err != nil {
		log.close()
		return nil, fmt.Errorf("intent log %s: %w", path, err)
	}
	return log, nil
}

func (l *intentFile) load() (err error) {
	fd := int(l.file.Fd())
	if err := unix.Flock(fd, unix.LOCK_EX|unix.LOCK_NB); err != nil {
		return errIntentsBusy
	}
	// Without blocks behind it a page of the mapping would kill the process when the disk is full.
	err = unix.EINTR
	for err == unix.EINTR { // tmpfs minds every signal, as those of Go's own
		err = unix.Fallocate(fd, 0, 0, meta.IntentsSize)
	}
	if err != nil {
		return fmt.Errorf("no room for %d MiB: %w", meta.IntentsSize>>20, err)
	}
	if l.mem, err = unix.Mmap(fd, 0, meta.IntentsSize, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED); err != nil {
		return err
	}
	l.Intents, err = meta.OpenIntents(l.mem)
	return err
}

func (l *intentFile) close() {
	if l.mem != nil {
		_ = unix.Munmap(l.mem)
	}
	_ = l.file.Close()
}
