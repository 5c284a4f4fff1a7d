// Package password gets the password of an export from a user: from the terminal, or from a file. The mount commands
// and 'varve exports check' call it. It owns no state.
package password

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"unicode/utf8"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/conf"
	"github.com/varvefs/varve/internal/security/exports"
)

// Source says where a password comes from. At most one field is set.
type Source struct {
	Text, MD5, File string
	Ask             bool
}

// Given reports whether there is a password.
func (s Source) Given() bool { return s != Source{} }

// Get gets the password, which is Given.
func (s Source) Get(ctx context.Context) (exports.Password, error) {
	var err error
	switch s {
	case Source{MD5: s.MD5}:
		return exports.ParseMD5(strings.TrimSpace(s.MD5))
	case Source{Text: s.Text}:
	case Source{File: s.File}:
		s.Text, err = read(s.File)
	case Source{Ask: true}:
		s.Text, err = ask(ctx)
	default:
		err = errors.New("give the password in only one way")
	}
	return exports.PasswordOf(s.Text), err
}

// read gives the first line of a file. An export's password has no blanks at its end.
func read(name string) (string, error) {
	text, err := conf.ReadText(name)
	if err != nil {
		return "", fmt.Errorf("read the password: %w", err)
	}
	line, _, _ := strings.Cut(text, "\n")
	if line = strings.TrimRight(line, " \t\r"); line == "" {
		return "", fmt.Errorf("the first line of %s is empty; it is to have the password", name)
	}
	if strings.ContainsRune(line, utf8.RuneError) { // behind a #, which begins no comment here
		return "", fmt.Errorf("the password in %s is not UTF-8; save it as UTF-8", name)
	}
	return line, nil
}

// ask reads a line from standard input; from a terminal with a prompt, and without showing it.
func ask(ctx context.Context) (string, error) {
	fd := int(os.Stdin.Fd())
	if before, err := unix.IoctlGetTermios(fd, unix.TCGETS); err == nil {
		hidden := *before
		hidden.Lflag = hidden.Lflag&^unix.ECHO | unix.ECHONL
		if err := unix.IoctlSetTermios(fd, unix.TCSETS, &hidden); err != nil {
			return "", fmt.Errorf("hide the password: %w", err)
		}
		defer func() { _ = unix.IoctlSetTermios(fd, unix.TCSETS, before) }()
		fmt.Fprint(os.Stderr, "Password: ")
	}
	typed := make(chan string, 1)
	go func() {
		line, _ := bufio.NewReader(os.Stdin).ReadString('\n') // the last line may have no end
		typed <- strings.TrimRight(line, "\r\n")
	}()
	select {
	case <-ctx.Done():
		return "", ctx.Err()
	case line := <-typed:
		if line == "" {
			return "", errors.New("no password has come on standard input")
		}
		return line, nil
	}
}
