package notify

import (
	"bytes"
	"fmt"
	"os"
	"strconv"
	"sync/atomic"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/fuse/internal/timeout"
)

// A notification that takes long is either slow, like everything on a busy machine, or the
// kernel has put its thread to sleep until somebody gives up what the notification needs. Only
// the second kind can wait for a request that is with us. No clock tells them apart, but
// the kernel does: it shows which thread sleeps in which call, and how often it has gone to sleep.

// Sender sends notifications to the kernel, one after the other.
type Sender struct {
	message atomic.Pointer[byte] // the one that is being sent; nil: none
}

// Send sends one by tell, which writes it to the kernel.
func (c *Sender) Send(tell func([]byte) error, message []byte) error {
	c.message.Store(&message[0])
	defer c.message.Store(nil)
	return tell(message)
}

// Await returns true when done is closed, however long that takes, and false when the
// sender has been asleep in the kernel for the time d, without a break.
func (c *Sender) Await(done <-chan struct{}, d time.Duration) bool {
	var last nap
	var since time.Time
	for pause := d; !timeout.Within(pause, done); {
		at := time.Now()
		switch now := napOf(c.message.Load(), last.thread); {
		case now == nap{}:
			last, pause = now, min(2*pause, max(d, awakePause))
		case now != last:
			last, since, pause = now, time.Now(), d/4
		case at.Sub(since) >= d:
			return false
		}
	}
	return true
}

// awakePause is the longest pause between looks at a notification that is merely slow.
const awakePause = 20 * time.Millisecond

// Notice is a notification on its way to the kernel.
type Notice struct {
	By   *Sender
	Done chan struct{} // closed when the kernel has carried it out
}

// NewNotice begins to send one.
func NewNotice(send func(by *Sender)) Notice {
	n := Notice{new(Sender), make(chan struct{})}
	go func() {
		defer close(n.Done)
		send(n.By)
	}()
	return n
}

// Await is sender.await for it.
func (n Notice) Await(d time.Duration) bool { return n.By.Await(n.Done, d) }

// Over reports whether the kernel has carried it out.
func (n Notice) Over() bool {
	select {
	case <-n.Done:
		return true
	default:
		return false
	}
}

// Then runs f when it has.
func (n Notice) Then(f func()) {
	if n.Over() {
		f()
		return
	}
	go func() {
		<-n.Done
		f()
	}()
}

// nap is a thread's sleep in the kernel; none if it has no thread.
type nap struct {
	thread int
	count  uint64 // of the times that the thread has gone to sleep
}

// napOf finds the thread of this process that sleeps in write(2) with a message. It is likely
// to be the one that was found before.
func napOf(message *byte, before int) nap {
	if message == nil {
		return nap{}
	}
	if before != 0 && sleepsWith(message, before) {
		return nap{before, naps(before)}
	}
	threads, err := os.ReadDir("/proc/self/task")
	if err != nil {
		return nap{thread: -1} // without /proc there is only the clock
	}
	for _, e := range threads {
		if thread, _ := strconv.Atoi(e.Name()); sleepsWith(message, thread) {
			return nap{thread, naps(thread)}
		}
	}
	return nap{}
}

// sleepsWith says whether a thread sleeps in write(2) with a message: see proc_pid_syscall(5).
func sleepsWith(message *byte, thread int) bool {
	line, _ := os.ReadFile(fmt.Sprintf("/proc/self/task/%d/syscall", thread))
	words := bytes.Fields(line) // one if the thread does not sleep
	return len(words) > 2 && string(words[0]) == strconv.Itoa(unix.SYS_WRITE) &&
		string(words[2]) == fmt.Sprintf("%#x", uintptr(unsafe.Pointer(message)))
}

// naps is how often a thread has gone to sleep: see proc_pid_status(5).
func naps(thread int) uint64 {
	status, _ := os.ReadFile(fmt.Sprintf("/proc/self/task/%d/status", thread))
	_, count, _ := bytes.Cut(status, []byte("\nvoluntary_ctxt_switches:\t"))
	count, _, _ = bytes.Cut(count, []byte("\n"))
	n, _ := strconv.ParseUint(string(count), 10, 64)
	return n
}
