package history

import (
	"bufio"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/varvefs/varve/internal/daemon/durable"
	"github.com/varvefs/varve/master/past"
	"github.com/varvefs/varve/owner"
)

// file is where a master keeps the time series. What has changed is appended; when little of
// the file counts any more, it is written anew. One goroutine at a time uses it.
type file struct {
	path  string
	size  int64
	sound bool // it can be appended to
}

// slack is how much of the file may be out of date, beside as much as there is.
const slack = 1 << 20

// load reads what is whole in the file. The error says what is not.
func (h *file) load(p *past.Past, now time.Time) error {
	f, err := os.Open(h.path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer f.Close()
	damaged, err := p.Load(f, now.UnixNano())
	if errors.Is(err, past.ErrVersion) {
		aside := h.path + ".unread"
		return fmt.Errorf("%s is now called %s: %w", h.path, aside, errors.Join(err, os.Rename(h.path, aside)))
	}
	if err != nil {
		return fmt.Errorf("%s: %w", h.path, err)
	}
	if damaged > 0 {
		return fmt.Errorf("%s: %d bytes are damaged and left out", h.path, damaged)
	}
	if info, err := f.Stat(); err == nil && info.Size() > 0 {
		h.size, h.sound = info.Size(), true
	}
	return nil
}

// prepare takes what is to be written now; the function writes it, in any goroutine.
func (h *file) prepare(changed, all func() []past.Record, size int64) (write func() error) {
	if !h.sound || h.size > 2*size+slack {
		list := all()
		return func() error { return h.replace(list) }
	}
	list := changed()
	return func() error { return h.append(list) }
}

// save is prepare and its function in one.
func (h *file) save(changed, all func() []past.Record, size int64) error {
	return h.prepare(changed, all, size)()
}

// append adds records. What is written in part is replaced with the next save.
func (h *file) append(list []past.Record) error {
	if len(list) == 0 {
		return nil
	}
	h.sound = false
	f, err := os.OpenFile(h.path, os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		return err
	}
	if err := errors.Join(h.write(f, list), f.Close()); err != nil {
		return err
	}
	h.sound = true
	return nil
}

// replace writes the file anew, atomically.
func (h *file) replace(list []past.Record) error {
	h.sound, h.size = false, 0
	tmp := h.path + ".tmp"
	f, err := os.OpenFile(tmp, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o640)
	if err != nil {
		return err
	}
	if err = owner.Give(f); err == nil {
		_, err = f.Write(past.Header())
		h.size = int64(len(past.Header()))
	}
	if err == nil {
		err = h.write(f, list)
	}
	if err == nil {
		err = f.Sync()
	}
	if err = errors.Join(err, f.Close()); err == nil {
		err = os.Rename(tmp, h.path)
	}
	if err != nil {
		return errors.Join(err, os.Remove(tmp))
	}
	h.sound = true
	return durable.SyncDir(filepath.Dir(h.path))
}

func (h *file) write(f *os.File, list []past.Record) error {
	out := bufio.NewWriterSize(f, 1<<18)
	for _, r := range list {
		n, err := r.WriteTo(out)
		h.size += n
		if err != nil {
			return err
		}
	}
	return out.Flush()
}
