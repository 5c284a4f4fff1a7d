package client

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/varvefs/varve/client/internal/saved"
	"github.com/varvefs/varve/client/internal/statefile"
	"github.com/varvefs/varve/client/meta"
	"github.com/varvefs/varve/internal/daemon/bounded"
)

// intentFile is the intent log of this process: shared memory, and the file that names it.
type intentFile struct {
	*meta.Intents
	memory *statefile.Memory
	copy   *statefile.File
}

// readIntents takes up the intent log in mem.
func readIntents(mem []byte) (*meta.Intents, error) {
	log, err := meta.OpenIntents(mem)
	if boot, unknown := os.ReadFile("/proc/sys/kernel/random/boot_id"); err == nil && unknown == nil {
		log.SetBoot(string(boot))
	}
	return log, err
}

func intentsIn(memory *statefile.Memory, err error) (*intentFile, error) {
	if err != nil {
		return nil, err
	}
	log, err := readIntents(memory.Bytes)
	if err != nil {
		memory.Detach()
		return nil, err
	}
	log.SetHandle(string(memory.Handle), memory.Lasting)
	return &intentFile{Intents: log, memory: memory}, nil
}

func newIntents() (*intentFile, error) { return intentsIn(statefile.NewMemory(meta.IntentsSize), nil) }

func attachIntents(h statefile.Handle) (*intentFile, error) {
	return intentsIn(statefile.Attach(h, meta.IntentsSize))
}

// importIntents makes an intent log with the changes in a file: that of 0.6.0, or the copy of a memory that is gone.
func importIntents(path string) (*intentFile, error) {
	text, err := bounded.Call(func() ([]byte, error) { return os.ReadFile(path) })
	if err != nil {
		return nil, err
	}
	memory := statefile.NewMemory(meta.IntentsSize)
	copy(memory.Bytes, text)
	log, err := intentsIn(memory, nil)
	if err == nil && log.Behind() {
		memory.Remove()
		memory.Detach()
		return nil, statefile.ErrGone
	}
	return log, err
}

// leftIntents is the intent log of a process that has ended.
type leftIntents struct {
	*meta.Intents // nil: the file is empty
	file          *os.File
	memory        *statefile.Memory // nil: Intents is what the file has
}

// claimIntents reads an intent log and keeps other processes out.
func claimIntents(path string, create bool) (*leftIntents, error) {
	f, err := statefile.Claim(path)
	if errors.Is(err, os.ErrNotExist) && create {
		if err = makeEmpty(path); err == nil {
			f, err = statefile.Claim(path)
		}
	}
	if err != nil {
		return nil, err
	}
	log := &leftIntents{file: f}
	if err := log.read(); err != nil {
		return nil, errors.Join(fmt.Errorf("intent log %s: %w", path, err), f.Close())
	}
	return log, nil
}

func makeEmpty(path string) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	f, err := os.OpenFile(path, os.O_RDONLY|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	return f.Close()
}

func (l *leftIntents) read() error {
	if info, err := l.file.Stat(); err != nil || info.Size() == 0 {
		return err
	}
	mem := make([]byte, meta.IntentsSize)
	_, err := l.file.ReadAt(mem, 0)
	if err != nil && err != io.EOF {
		return err
	}
	if l.Intents, err = readIntents(mem); err != nil {
		return err
	}
	current, err := attachIntents(statefile.Handle(l.Handle()))
	if errors.Is(err, statefile.ErrGone) {
		return nil
	} else if err == nil {
		l.Intents, l.memory = current.Intents, current.memory
	}
	return err
}

// outdated reports whether the log may lack changes, and have some that are done.
func (l *leftIntents) outdated() bool { return l.Rebooted() || l.memory == nil && l.Behind() }

// outOfReach reports whether the log is in memory of the host, which a container does not see.
func (l *leftIntents) outOfReach() bool { return l.outdated() && !l.Rebooted() && !statefile.OnHost() }

// release gives the memory up.
func (l *leftIntents) release(finished bool) {
	if l.memory == nil {
		return
	}
	if finished {
		l.memory.Remove()
	}
	l.memory.Detach()
}

// openEarly opens the intent log and finishes what a killed process has left in it. If the disk fails, that happens
// when it works again. Until then every change waits for the master.
func (c *Client) openEarly(ctx context.Context) error {
	c.async = newAsyncOps(c)
	c.async.seekLog(ctx)
	return <-c.async.opened
}

// seekLog tries to get an intent log until the client ends. The client does not wait for its goroutine, which may hang.
func (e *asyncOps) seekLog(first context.Context) {
	c := e.c
	if c.cfg.Intents == "" || c.cfg.ReadOnly {
		e.announce(nil)
		return
	}
	log, err := newIntents()
	if err != nil {
		e.disk.Set(err)
		return
	}
	go func() {
		for ctx := first; c.ctx.Err() == nil; ctx = c.ctx {
			file, err := c.takeIntents(ctx)
			if file != nil && c.spawn(func() {
				e.install(log, file.Name(), file, false)
				e.flush()
				e.announce(nil)
			}) {
				return
			}
			_ = file.Close() // it may be nil
			e.announce(err)
			c.sleep(c.ctx, statefile.RetryPause)
		}
		log.memory.Remove()
		log.memory.Detach()
	}()
}

func (e *asyncOps) announce(err error) {
	select {
	case e.opened <- err:
	default:
	}
}

// diskChanged is statefile.Health.Changed.
func (e *asyncOps) diskChanged(err error) {
	if err == nil {
		e.c.log.Info("the intent log can be written again")
		return
	}
	e.c.log.Warn("changes of names will wait for the master until the intent log can be written; repair its disk, "+
		"or set mount.state to a directory of your own", "path", e.c.cfg.Intents, "err", err)
	e.announce(nil)
}

// install makes log the intent log, and empties it unless it is to be replayed. claimed may be nil.
func (e *asyncOps) install(log *intentFile, path string, claimed *os.File, replay bool) {
	e.c.ses.SaveOrigin(func(o *saved.Origin) { o.Intents, o.IntentsMemory = path, log.memory.Handle })
	e.mu.Lock()
	defer e.mu.Unlock()
	if !replay {
		log.Begin(e.session, e.cluster)
	}
	log.copy = statefile.Start(statefile.Config{
		Path: path, Memory: log.memory, Health: &e.disk, Claimed: claimed,
		Prepare: func() error { return e.c.identity.keepKey(path) },
		Changes: func(all bool, put func(int, []byte)) {
			e.mu.Lock()
			defer e.mu.Unlock()
			log.Changes(all, put)
		},
	})
	log.Touched, e.file, e.queue.Log = log.copy.Touch, log, log.Intents
}

// copy returns the file of the intent log, or nil.
func (e *asyncOps) copy() *statefile.File {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.file == nil {
		return nil
	}
	return e.file.copy
}

// flush brings the file of the intent log up to date, unless its disk fails.
func (e *asyncOps) flush() {
	if file := e.copy(); file != nil {
		file.Flush()
	}
}

// persist waits until an early change survives the death of all processes: it is in the intent log, or else the master
// has it. n, which may be nil, has attributes that go with a Commit. No mu is held. The change is visible already, so an
// interrupted call succeeds.
func (e *asyncOps) persist(ctx context.Context, n *node) {
	file := e.copy()
	if file == nil || file.Memory.Lasting {
		return
	}
	if Waits(ctx); !file.Flush() && e.c.tellAsync(ctx) == nil && n != nil {
		_ = n.tell(ctx) // the next fsync reports a failure
	}
}

// close closes the intent log; clean: nothing in it will be needed again.
func (e *asyncOps) close(clean bool) {
	var finish func()
	e.mu.Lock()
	log := e.file
	if e.file, e.queue.Log = nil, nil; log != nil && clean {
		log.Begin(0, "")
		finish = func() { e.c.identity.dropKey(log.copy.Path) }
	}
	e.mu.Unlock()
	if log != nil {
		log.copy.Close(finish)
	}
}
