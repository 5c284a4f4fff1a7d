package output

import (
	"context"
	"os"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

func TestFitted(t *testing.T) {
	if got, want := fitted("äbcd\nef\ngh\n", 3, 2), "äbc"+endOfLine+"ef\x1b[K"; got != want {
		t.Errorf("%q, want %q", got, want)
	}
}

// TestLive: a terminal shows what is news, takes keys, follows its size, and is as before in the end.
func TestLive(t *testing.T) {
	pty, tty := openTerminal(t)
	before, err := unix.IoctlGetTermios(int(tty.Fd()), unix.TCGETS)
	if err != nil {
		t.Fatal(err)
	}
	var got strings.Builder
	await := func(text string) {
		t.Helper()
		for b := make([]byte, 4096); !strings.Contains(got.String(), text); {
			n, err := pty.Read(b)
			if err != nil {
				t.Fatalf("%v, after %q", err, got.String())
			}
			got.Write(b[:n])
		}
		got.Reset()
	}
	resize := func(columns uint16) {
		t.Helper()
		if err := unix.IoctlSetWinsize(int(pty.Fd()), unix.TIOCSWINSZ, &unix.Winsize{Row: 5, Col: columns}); err != nil {
			t.Fatal(err)
		}
	}
	resize(8)
	pressed := "nothing"
	ended := make(chan error, 1)
	go func() {
		ended <- Live(t.Context(), tty, tty, time.Hour, func(context.Context) string { return "abcdefghijkl" }, func(s string) string { return s + "\n" + pressed }, func(k byte) { pressed = "key " + string(k) })
	}()
	await("abcdefgh\x1b[K")
	if _, err := pty.WriteString("k"); err != nil {
		t.Fatal(err)
	}
	await("key k")
	resize(10)
	if err := unix.Kill(os.Getpid(), unix.SIGWINCH); err != nil { // the terminal is not the one that controls this process
		t.Fatal(err)
	}
	await("abcdefghij\x1b[K")
	if _, err := pty.WriteString("q"); err != nil {
		t.Fatal(err)
	}
	await(leaveScreen)
	if err := <-ended; err != nil {
		t.Fatal(err)
	}
	if after, err := unix.IoctlGetTermios(int(tty.Fd()), unix.TCGETS); err != nil || *after != *before {
		t.Errorf("the terminal is left as %+v (%v), it was %+v", after, err, before)
	}
}
