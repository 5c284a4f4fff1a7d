package guard

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
)

// Variable names the descriptor of the socket in the child's environment.
const Variable = "VARVE_GUARD_FD"

// othersVariable is set by a supervisor that understands "others". One that was started
// before an upgrade may start a master of the new version.
const othersVariable = "VARVE_GUARD_OTHERS"

// dropPatience is how long a drop may take before the master goes on without it.
const dropPatience = time.Second

// Line is the master's end. A nil Line is that of a master without a supervisor.
type Line struct {
	conn   net.Conn
	others bool // the supervisor understands that word

	mu   sync.Mutex
	term uint64 // that was said last
	seq  uint64
	wait map[uint64]chan error
	err  error
	lost error // why the addresses are not there although this master holds them

	concerns map[string]time.Time // and when each was heard last
	metrics  string               // the supervisor's
}

// concernLasts is how long a concern counts that is not heard again.
const concernLasts = 25 * time.Second

// Concerns are the supervisor's sentences for operators.
func (l *Line) Concerns() (list []string) {
	if l == nil {
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for text, at := range l.concerns {
		if time.Since(at) < concernLasts {
			list = append(list, text)
		} else {
			delete(l.concerns, text)
		}
	}
	if l.lost != nil {
		list = append(list, fmt.Sprintf("The host of the leading master does not have the virtual addresses: %v.", l.lost))
	}
	slices.Sort(list)
	return list
}

// WriteMetrics writes the metrics that the supervisor has sent last. It has no port of its own.
func (l *Line) WriteMetrics(w io.Writer) {
	if l == nil {
		return
	}
	l.mu.Lock()
	text := l.metrics
	l.mu.Unlock()
	fmt.Fprint(w, text)
}

// Attach connects with the supervisor that started this process; nil if none did.
func Attach() (*Line, error) {
	text, ok := os.LookupEnv(Variable)
	if !ok {
		return nil, nil
	}
	os.Unsetenv(Variable)
	fd, err := strconv.Atoi(text)
	if err != nil {
		return nil, fmt.Errorf("%s=%q is not a descriptor", Variable, text)
	}
	f := os.NewFile(uintptr(fd), "supervisor")
	c, err := net.FileConn(f)
	f.Close()
	if err != nil {
		return nil, fmt.Errorf("%s: %w", Variable, err)
	}
	l := newLine(c)
	l.others = os.Getenv(othersVariable) != ""
	_ = os.Unsetenv(othersVariable)
	return l, nil
}

func newLine(c net.Conn) *Line {
	l := &Line{conn: c, wait: map[uint64]chan error{}, concerns: map[string]time.Time{}}
	go l.read()
	return l
}

func (l *Line) read() {
	r := bufio.NewScanner(l.conn)
	for r.Scan() {
		word, rest, _ := strings.Cut(r.Text(), " ")
		if word == "concern" {
			l.mu.Lock()
			l.concerns[rest] = time.Now()
			l.mu.Unlock()
			continue
		}
		if word == "metrics" {
			l.mu.Lock()
			l.metrics, _ = strconv.Unquote(rest) // "" for what is none
			l.mu.Unlock()
			continue
		}
		if word == "lost" || word == "held" {
			l.mu.Lock()
			if l.lost = nil; word == "lost" {
				l.lost = errors.New(rest)
			}
			l.mu.Unlock()
			continue
		}
		number, why, _ := strings.Cut(rest, " ")
		n, err := strconv.ParseUint(number, 10, 64)
		if word != "done" || err != nil {
			continue
		}
		var failed error
		if why != "" {
			failed = errors.New(why)
		}
		l.mu.Lock()
		c := l.wait[n]
		delete(l.wait, n)
		l.mu.Unlock()
		if c != nil {
			c <- failed
		}
	}
	l.mu.Lock()
	l.err = errors.New("the supervisor is gone")
	for n, c := range l.wait {
		c <- l.err
		delete(l.wait, n)
	}
	l.mu.Unlock()
}

func (l *Line) say(format string, args ...any) error {
	_, err := fmt.Fprintf(l.conn, format+"\n", args...)
	return err
}

// Leads tells which term this master leads. It does nothing if that was said already.
func (l *Line) Leads(term uint64) error {
	if l == nil {
		return nil
	}
	l.mu.Lock()
	said := l.term == term
	l.term = term
	l.mu.Unlock()
	if said {
		return nil
	}
	return l.say("leads %d", term)
}

// Others names the gossip addresses of the other voters, who are told when this master dies.
func (l *Line) Others(addrs []string) error {
	if l == nil || !l.others {
		return nil
	}
	return l.say("others %s", strings.Join(addrs, " "))
}

// Hold says that the addresses are this master's up to the given boot time. The error may be
// that they could not be had when it was said before.
func (l *Line) Hold(until time.Duration) error {
	if l == nil {
		return nil
	}
	err := l.say("hold %d", until)
	l.mu.Lock()
	defer l.mu.Unlock()
	if err == nil {
		err = l.lost
	}
	return err
}

// Drop gives the addresses up; they are gone when it returns without error.
func (l *Line) Drop() error {
	if l == nil {
		return nil
	}
	done := make(chan error, 1)
	l.mu.Lock()
	if l.err != nil {
		l.mu.Unlock()
		return l.err
	}
	l.seq++
	n := l.seq
	l.wait[n], l.lost = done, nil
	l.mu.Unlock()
	if err := l.say("drop %d", n); err != nil {
		return err
	}
	select {
	case err := <-done:
		return err
	case <-time.After(dropPatience):
		return errors.New("the supervisor does not answer")
	}
}
