package output

import (
	"fmt"
	"os"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

const (
	progressAfter = time.Second // what is over sooner says nothing
	progressEvery = 200 * time.Millisecond
	progressBar   = 30 // columns
)

// Progress begins to show on standard error how far something is, until the
// function that it returns is called. Nothing is shown during the first second, nor
// where standard error is no terminal. part (may be nil) returns how much of the
// whole is done; a whole of 0: unknown.
func Progress(what string, part func() (done, whole uint64)) (end func()) {
	return progressOn(os.Stderr, progressAfter, what, part)
}

// Status is Progress for a line that the caller makes. The line is cut to the width of the terminal.
func Status(line func() string) (end func()) {
	return lineOn(os.Stderr, progressEvery, func() string {
		text := []rune(line())
		if size, err := unix.IoctlGetWinsize(int(os.Stderr.Fd()), unix.TIOCGWINSZ); err == nil && size.Col > 0 {
			text = text[:min(len(text), int(size.Col)-1)]
		}
		return string(text)
	})
}

func progressOn(out *os.File, after time.Duration, what string, part func() (done, whole uint64)) (end func()) {
	begun := time.Now()
	return lineOn(out, after, func() string { return progressLine(what, time.Since(begun), part) })
}

// lineOn draws a line again and again, if out is a terminal.
func lineOn(out *os.File, after time.Duration, line func() string) (end func()) {
	if _, err := unix.IoctlGetTermios(int(out.Fd()), unix.TCGETS); err != nil {
		return func() {}
	}
	stop, ended := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(ended)
		shown := false
		for wait := after; ; wait = progressEvery {
			select {
			case <-stop:
				if shown {
					fmt.Fprint(out, "\r\x1b[K")
				}
				return
			case <-time.After(wait):
			}
			shown = true
			fmt.Fprint(out, "\r"+line()+"\x1b[K")
		}
	}()
	return func() {
		close(stop)
		<-ended
	}
}

// progressLine is what a terminal shows: a bar with percents and the time that is
// left by the rate so far, or only the time that has passed.
func progressLine(what string, passed time.Duration, part func() (done, whole uint64)) string {
	var done, whole uint64
	if part != nil {
		done, whole = part()
	}
	if whole == 0 {
		return fmt.Sprintf("%s: %v", what, passed.Round(time.Second))
	}
	share := min(float64(done)/float64(whole), 1)
	line := what + ": " + Bar(done, whole)
	if done > 0 {
		left := time.Duration(float64(passed) * (1 - share) / share)
		line += fmt.Sprintf(", %v left", left.Round(time.Second))
	}
	return line
}

// Bar draws how much of a whole, which is not 0, is done, with the percentage.
func Bar(done, whole uint64) string {
	share := min(float64(done)/float64(whole), 1)
	full := int(share * progressBar)
	return fmt.Sprintf("[%s%s] %3d %%", strings.Repeat("=", full), strings.Repeat(" ", progressBar-full), int(100*share))
}
