// Package parent keeps a mount alive while the process that serves it, the worker, is replaced or crashes. The parent
// holds the worker's descriptors, and knows nothing of what is in them. It is never replaced itself, so all later
// versions must speak this protocol:
//
//	order     the worker                                              its answer has
//	mount     connects and mounts                                     the descriptors to keep
//	check     proves that it could resume, and changes nothing
//	suspend   writes what is dirty, and stops; after an error it serves on
//	resume    goes on where the last one has stopped or died; a second answer, with an error, gives up
//
// One goroutine owns the state of the parent. Package mount calls both sides.
package parent

import (
	"cmp"
	"errors"
	"io"
	"net"
	"os"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/internal/json"
)

// Verb says what a message is.
type Verb string

// The verbs.
const (
	Mount   Verb = "mount"
	Check   Verb = "check"
	Suspend Verb = "suspend"
	Resume  Verb = "resume"

	stop   Verb = "stop"   // the parent has had SIGINT or SIGTERM; no answer
	hangup Verb = "hangup" // SIGHUP; no answer
	answer Verb = "answer" // to an order, or to reload
	ended  Verb = "ended"  // of the worker: the mount is over
	synced Verb = "synced" // of the worker, after Quiet: all that was written is durable
	reload Verb = "reload" // of a tool, with the descriptor of a program
	show   Verb = "show"   // of a tool; the answer has Config.Options as its settings. A parent of 0.4.0 hangs up
)

// Stage says how far the shutdown of the host is.
type Stage string

// The stages.
const (
	Begun Stage = "begun"
	Quiet Stage = "quiet" // the other units have stopped
)

// Message is one packet, in JSON.
type Message struct {
	Verb       Verb   `json:"verb"`
	Error      string `json:"error,omitempty"`
	Lost       bool   `json:"lost,omitempty"`       // Error is a Lost
	Settings   string `json:"settings,omitempty"`   // of an order: Config.Settings
	Connection uint32 `json:"connection,omitempty"` // of the answer to Mount: the kernel's number for it
	Monitor    string `json:"monitor,omitempty"`    // likewise: the address of its metrics
	// Shutdown makes a hangup say how far the host's shutdown is. A worker of 0.6.0 would take a new verb for Suspend.
	Shutdown Stage `json:"shutdown,omitempty"`

	// As an os.File, /dev/fuse would wake the poller of the parent for each request.
	Files []int `json:"-"`
}

func (m Message) failing(err error) Message {
	if err != nil {
		m.Error, m.Lost = err.Error(), errors.As(err, &Lost{})
	}
	return m
}

func (m Message) err() error {
	if m.Error == "" {
		return nil
	}
	if m.Lost {
		return Lost{errors.New(m.Error)}
	}
	return errors.New(m.Error)
}

// Lost is the error of a mount that was asked to end, and could not write everything.
type Lost struct{ Err error }

func (e Lost) Error() string { return e.Err.Error() }
func (e Lost) Unwrap() error { return e.Err }

const (
	maxMessage = 128 << 10
	maxFiles   = 64
)

func send(c *net.UnixConn, m Message) error {
	text, err := json.Marshal(m)
	if err == nil {
		_, _, err = c.WriteMsgUnix(text, unix.UnixRights(m.Files...), nil)
	}
	return err
}

func receive(c *net.UnixConn, text []byte) (m Message, err error) {
	control := make([]byte, unix.CmsgSpace(4*maxFiles))
	n, controlLen, _, _, err := c.ReadMsgUnix(text, control)
	if err != nil || n == 0 {
		return m, cmp.Or(err, io.EOF)
	}
	parts, err := unix.ParseSocketControlMessage(control[:controlLen])
	for i := range parts {
		fds, _ := unix.ParseUnixRights(&parts[i]) // there are no other parts
		m.Files = append(m.Files, fds...)
	}
	return m, cmp.Or(err, json.Unmarshal(text[:n], &m))
}

func connOf(fd int) (*net.UnixConn, error) {
	f := os.NewFile(uintptr(fd), "parent")
	defer f.Close()
	c, err := net.FileConn(f)
	if unixConn, ok := c.(*net.UnixConn); ok {
		return unixConn, nil
	}
	return nil, cmp.Or(err, error(unix.ENOTSOCK))
}

func closeAll(fds []int) {
	for _, fd := range fds {
		_ = unix.Close(fd)
	}
}
