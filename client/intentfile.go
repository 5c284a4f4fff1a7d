package client

import (
	"errors"
	"fmt"
	"os"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/client/meta"
	"github.com/varvefs/varve/internal/procstatus"
	"github.com/varvefs/varve/wire"
)

// intentFile is the intent log in a file that is mapped into memory.
type intentFile struct {
	*meta.Intents
	path string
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
	log := &intentFile{path: path, file: f}
	if err := log.load(); err != nil {
		log.close()
		return nil, fmt.Errorf("intent log %s: %w", path, err)
	}
	return log, nil
}

// claimIntents is openIntents that a killed process does not keep out.
func claimIntents(path string) (*intentFile, error) {
	log, err := openIntents(path)
	switch {
	case !errors.Is(err, errIntentsBusy):
		return log, err
	case procstatus.LockedByDying(path):
		return seizeIntents(path, 0)
	}
	return openIntents(path) // it may just have ended
}

// seizeIntents opens the intent log of a session whose process was killed. If that lingers with its flock, a copy
// takes the place of the file. Session 0 stands for any.
func seizeIntents(path string, session uint64) (*intentFile, error) {
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return nil, err
	}
	log := &intentFile{path: path, file: f}
	locked := log.lock()
	if err := log.mmap(); err != nil {
		log.close()
		return nil, fmt.Errorf("intent log %s: %w", path, err)
	}
	id, list, damage := log.Pending()
	if session != 0 && id != session {
		log.close()
		return nil, fmt.Errorf("intent log %s: it is that of session %d", path, id)
	}
	if !locked && damage == nil {
		if copied := log.replace(id, list); copied != nil {
			log.close()
			return copied, nil
		}
	}
	return log, nil
}

// replace puts a new file with these changes in the place of the log. It returns nil if it cannot.
func (l *intentFile) replace(session uint64, list []wire.Message) *intentFile {
	temporary := l.path + ".new"
	_ = os.Remove(temporary) // of a successor that was killed, too
	defer os.Remove(temporary)
	next, err := openIntents(temporary)
	if err != nil {
		return nil
	}
	if l.Rebooted() {
		list = beforePublishing(list)
	}
	next.Begin(session, l.Cluster())
	for _, m := range list {
		next.Add(m)
	}
	if next.path = l.path; os.Rename(temporary, l.path) != nil {
		next.close()
		return nil
	}
	return next
}

func (l *intentFile) lock() bool {
	return unix.Flock(int(l.file.Fd()), unix.LOCK_EX|unix.LOCK_NB) == nil
}

func (l *intentFile) load() error {
	if !l.lock() {
		return errIntentsBusy
	}
	return l.mmap()
}

func (l *intentFile) mmap() (err error) {
	fd := int(l.file.Fd())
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
	if l.Intents, err = meta.OpenIntents(l.mem); err != nil {
		return err
	}
	if boot, err := os.ReadFile("/proc/sys/kernel/random/boot_id"); err == nil {
		l.SetBoot(string(boot))
	}
	return nil
}

func (l *intentFile) close() {
	if l.mem != nil {
		_ = unix.Munmap(l.mem)
	}
	_ = l.file.Close()
}
