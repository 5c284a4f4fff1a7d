package parent

import (
	"fmt"
	"net"
	"os"
	"os/signal"
	"strings"
	"syscall"

	"github.com/varvefs/varve/internal/daemon/procstatus"
)

const (
	workerEnv = "VARVE_MOUNT_WORKER"
	socketFD  = 3
	programFD = 4
)

// IsWorker reports whether a parent has started this process.
func IsWorker() bool { return os.Getenv(workerEnv) != "" }

// Worker is a worker's end of the connection to its parent.
type Worker struct {
	Orders <-chan Message
	// Stops has a value for each time that the mount is asked to end. A signal to both processes counts once.
	Stops <-chan os.Signal
	// Shutdown has the stages of the host's shutdown.
	Shutdown <-chan Stage

	conn *net.UnixConn
}

// NewWorker must be called once, by a process that catches SIGHUP.
func NewWorker() (*Worker, error) {
	conn, err := connOf(socketFD)
	if err != nil {
		return nil, fmt.Errorf("%s is set, but no mount has started this process: %w", workerEnv, err)
	}
	closeAll([]int{programFD})
	if name, err := os.ReadFile(fmt.Sprintf("/proc/%d/comm", procstatus.Number(os.Getppid()))); err == nil { // for ps(1)
		_ = os.WriteFile("/proc/self/comm", []byte(strings.TrimSpace(string(name))), 0)
	}
	orders, stops := make(chan Message, 1), make(chan os.Signal, 2)
	shutdown := make(chan Stage, 3)
	own, forwarded := make(chan os.Signal, 2), make(chan os.Signal)
	signal.Notify(own, syscall.SIGINT, syscall.SIGTERM)
	go mergeStops(own, forwarded, stops)
	go func() {
		for buf := make([]byte, maxMessage); ; {
			switch m, err := receive(conn, buf); {
			case err != nil:
				os.Exit(1) // the parent was killed
			case m.Verb == stop:
				forwarded <- syscall.SIGTERM
			case m.Shutdown != "":
				shutdown <- m.Shutdown
			case m.Verb == hangup:
				_ = syscall.Kill(os.Getpid(), syscall.SIGHUP)
			default:
				orders <- m
			}
		}
	}()
	return &Worker{Orders: orders, Stops: stops, Shutdown: shutdown, conn: conn}, nil
}

// mergeStops passes on the signals of whichever source has had more.
func mergeStops(own, forwarded <-chan os.Signal, stops chan<- os.Signal) {
	for a, b := 0, 0; ; {
		before := max(a, b)
		select {
		case <-own:
			a++
		case <-forwarded:
			b++
		}
		if max(a, b) > before && len(stops) < cap(stops) {
			stops <- syscall.SIGTERM
		}
	}
}

// Answer answers the last order.
func (w *Worker) Answer(m Message, err error) {
	m.Verb = answer
	_ = send(w.conn, m.failing(err)) // without a parent this process ends
}

// Synced answers Quiet.
func (w *Worker) Synced() { _ = send(w.conn, Message{Verb: synced}) }

// End tells the parent that the mount is over. It then kills this process.
func (w *Worker) End(err error) { _ = send(w.conn, Message{Verb: ended}.failing(err)) }
