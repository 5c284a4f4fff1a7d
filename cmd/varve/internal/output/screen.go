package output

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// screen is a terminal on which a picture is renewed again and again.
type screen struct {
	in, out *os.File
	before  *unix.Termios
	keys    chan byte
	resized chan os.Signal
	once    sync.Once
}

// Sequences that every terminal of the last decades knows.
const (
	enterScreen = "\x1b[?1049h\x1b[?7l\x1b[?25l" // another page, no wrapped lines, no cursor
	leaveScreen = "\x1b[?25h\x1b[?7h\x1b[?1049l"
	drawHome    = "\x1b[H"
	endOfLine   = "\x1b[K\r\n"
	endOfPage   = "\x1b[J"
)

// IsTerminal reports whether a file is a terminal.
func IsTerminal(f *os.File) bool {
	_, err := unix.IoctlGetTermios(int(f.Fd()), unix.TCGETS)
	return err == nil
}

// openScreen takes a terminal over until close.
func openScreen(in, out *os.File) (*screen, error) {
	before, err := unix.IoctlGetTermios(int(in.Fd()), unix.TCGETS)
	if err != nil {
		return nil, fmt.Errorf("standard input is no terminal: %w", err)
	}
	s := &screen{in: in, out: out, before: before, keys: make(chan byte), resized: make(chan os.Signal, 1)}
	now := *before
	now.Lflag &^= unix.ICANON | unix.ECHO // but Ctrl-C stays what it is
	now.Cc[unix.VMIN], now.Cc[unix.VTIME] = 1, 0
	now.Cc[unix.VSUSP] = 0 // a stopped program would leave the terminal like this
	if err := unix.IoctlSetTermios(int(in.Fd()), unix.TCSETS, &now); err != nil {
		return nil, fmt.Errorf("terminal: %w", err)
	}
	signal.Notify(s.resized, unix.SIGWINCH)
	fmt.Fprint(out, enterScreen)
	go s.read()
	return s, nil
}

// read passes keys on. It ends with the process, or the terminal.
func (s *screen) read() {
	b := make([]byte, 64)
	for {
		n, err := s.in.Read(b)
		if err != nil {
			return
		}
		if n == 1 { // an arrow and its like come as several
			s.keys <- b[0]
		}
	}
}

// close gives the terminal back as it was.
func (s *screen) close() {
	s.once.Do(func() {
		signal.Stop(s.resized)
		fmt.Fprint(s.out, leaveScreen)
		_ = unix.IoctlSetTermios(int(s.in.Fd()), unix.TCSETS, s.before) // the terminal may be gone
	})
}

// size is how many columns and lines there are.
func (s *screen) size() (columns, lines int) {
	w, err := unix.IoctlGetWinsize(int(s.out.Fd()), unix.TIOCGWINSZ)
	if err != nil || w.Col == 0 || w.Row == 0 {
		return 80, 24
	}
	return int(w.Col), int(w.Row)
}

// draw shows as much of a text as there is room for.
func (s *screen) draw(text string) {
	columns, rows := s.size()
	fmt.Fprint(s.out, drawHome+fitted(text, columns, rows)+endOfPage)
}

// fitted cuts a text to the size of a terminal. The last line does not end, or the page would move up.
func fitted(text string, columns, rows int) string {
	lines := strings.Split(strings.TrimSuffix(text, "\n"), "\n")
	lines = lines[:min(len(lines), rows)]
	for i, l := range lines {
		if r := []rune(l); len(r) > columns {
			lines[i] = string(r[:columns])
		}
	}
	return strings.Join(lines, endOfLine) + "\x1b[K"
}

// Live shows what fetch returns, anew every so often, until ctx ends or q is pressed. fetch runs beside, so that keys
// are answered at once; draw makes the picture of its last result, and key (may be nil) takes the other keys.
func Live[T any](ctx context.Context, in, out *os.File, every time.Duration, fetch func(context.Context) T, draw func(T) string, key func(byte)) error {
	s, err := openScreen(in, out)
	if err != nil {
		return err
	}
	defer s.close()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	news := make(chan T)
	go func() {
		for {
			got := fetch(ctx)
			select {
			case news <- got:
			case <-ctx.Done():
				return
			}
			select {
			case <-time.After(every):
			case <-ctx.Done():
				return
			}
		}
	}()
	var last T
	known := false
	for {
		if known {
			s.draw(draw(last))
		}
		select {
		case last = <-news:
			known = true
		case <-s.resized:
		case k := <-s.keys:
			if k == 'q' || k == 'Q' {
				return nil
			}
			if key != nil {
				key(k)
			}
		case <-ctx.Done():
			return nil
		}
	}
}
