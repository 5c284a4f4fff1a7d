package mirrors

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"os"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/cmd/varve/internal/output"
)

// MooseFS runs on kernels that cannot mount Varve, and does not know which its clients have. So the operator checks.

var errUnchecked = errors.New("the last pass has not begun; upgrade the clients that have an older kernel, and run the command again")

func printClients(out io.Writer, clients []netip.Addr) {
	const perLine = 7
	fmt.Fprintln(out, "Clients need Linux 5.2 or RHEL 8, so CentOS 7 cannot mount Varve. Check with 'uname -r' on")
	if len(clients) == 0 {
		fmt.Fprintln(out, "  each host that mounts MooseFS; none is known")
	}
	for line := range slices.Chunk(clients, perLine) {
		fmt.Fprintf(out, "  %s\n", strings.Trim(fmt.Sprint(line), "[]"))
	}
}

// noteClients prints the clients that this command has not printed yet.
func (im *importing) noteClients(clients []netip.Addr) {
	fresh := slices.DeleteFunc(slices.Clone(clients), func(a netip.Addr) bool { return slices.Contains(im.listed, a) })
	if len(fresh) > 0 {
		printClients(im.out, fresh)
	}
	im.listed = append(im.listed, fresh...)
}

// confirmClients is a transfer.Ending's Confirm.
func (im *importing) confirmClients(clients []netip.Addr) error {
	defer im.hideStatus()()
	printClients(im.out, clients)
	if im.listed = slices.Clone(clients); im.yes || !wasTyped() {
		return nil
	}
	return askAboutClients(im.ctx, os.Stdin, im.out)
}

// wasTyped reports whether this process leads the foreground job of a terminal. One that a script has started does
// not, even if the script runs in a terminal, and must not wait for an answer.
func wasTyped() bool {
	group, err := unix.IoctlGetUint32(unix.Stdin, unix.TIOCGPGRP)
	return err == nil && int(group) == os.Getpid() && output.IsTerminal(os.Stdout)
}

func askAboutClients(ctx context.Context, in io.Reader, out io.Writer) error {
	fmt.Fprint(out, "Can all clients mount Varve? [y/N] ")
	answer := make(chan string, 1)
	go func() {
		line, _ := bufio.NewReader(in).ReadString('\n')
		answer <- strings.ToLower(strings.TrimSpace(line))
	}()
	select {
	case <-ctx.Done():
		return context.Cause(ctx)
	case word := <-answer:
		if word != "y" && word != "yes" {
			return errUnchecked
		}
		return nil
	}
}
