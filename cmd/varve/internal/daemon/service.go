package daemon

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/varvefs/varve/cmd/varve/internal/systemd"
	"github.com/varvefs/varve/codec"
	"github.com/varvefs/varve/internal/daemon/logqueue"
)

// ExitRefused is the exit status of a daemon that only the operator can help: EX_CONFIG of sysexits(3). The units name
// it in RestartPreventExitStatus, and the supervisor does not restart a master that ends with it.
const ExitRefused = 78

// Refusal is an error for which a daemon exits with ExitRefused.
type Refusal struct{ Err error }

func (r Refusal) Error() string { return r.Err.Error() }
func (r Refusal) Unwrap() error { return r.Err }

// Refuse makes a Refusal of an error in the settings, unless it is nil or about a file that is missing or cannot be read:
// that file system may be mounted late.
func Refuse(err error) error {
	var unread *fs.PathError
	if err == nil || errors.Is(err, fs.ErrNotExist) || errors.As(err, &unread) {
		return err
	}
	return Refusal{err}
}

// ErrChildRefused is the Refusal of a supervisor whose child has given the reason, in the log and to the service manager.
var ErrChildRefused = Refusal{errors.New("the master cannot go on, and has logged why")}

// bootPatience is how long the start of a server may hold up the boot. A mount on its host is ordered after it, and
// logins after that.
const bootPatience = time.Minute

// Serving is Reporting for a server. The service manager learns why it failed, too, and not even that message waits for
// the log. Data of a newer release is a Refusal.
func Serving(run func(*cobra.Command, []string) error) func(*cobra.Command, []string) error {
	return Reporting(func(c *cobra.Command, args []string) error {
		Logger("")
		defer time.AfterFunc(bootPatience, func() {
			if os.Getenv("NOTIFY_SOCKET") != "" && systemd.Booting() {
				_ = notifySystemd("READY=1") // the status line says what it still does
			}
		}).Stop()
		err := run(c, args)
		if errors.Is(err, codec.ErrNewer) {
			err = Refusal{err}
		}
		if err != nil && !errors.Is(err, ErrChildRefused) {
			ShowStatus(err.Error())
		}
		return err
	})
}

// Announce reports to the parent and to the service manager that this server has started. Until stop is called it keeps
// the line of 'systemctl status' equal to the error of health, or else to what state returns.
func Announce(monitor string, health func() error, state func() string) (stop func()) {
	NotifyParent(monitor, nil)
	if os.Getenv("NOTIFY_SOCKET") == "" {
		return func() {}
	}
	ctx, stop := context.WithCancel(context.Background())
	go func() {
		for shown := ""; ctx.Err() == nil; time.Sleep(time.Second) {
			var now string
			if stall := health(); stall != nil {
				now = "stands still: " + stall.Error()
			} else {
				now = state()
			}
			if now != shown && ctx.Err() == nil && notifySystemd("READY=1\n"+statusLine(now)) == nil {
				shown = now
			}
		}
	}()
	return stop
}

// Abort ends a server that stands still, and so cannot be closed.
func Abort(why error) {
	logqueue.Print(slog.LevelError, "varve: "+why.Error())
	logqueue.Flush(logqueue.Patience)
	os.Exit(1)
}

// ShowStatus sets the line of 'systemctl status'.
func ShowStatus(text string) {
	_ = notifySystemd(statusLine(text)) // the log has the same
}

// ShowWaiting is ShowStatus for a server that waits for what may never come. Its start counts as done.
func ShowWaiting(text string) {
	_ = notifySystemd("READY=1\n" + statusLine(text))
}

// statusLine is an assignment that systemd accepts: one line of UTF-8, in a datagram of at most 4 KiB.
func statusLine(text string) string {
	text = strings.ReplaceAll(text, "\n", "; ")
	return "STATUS=" + strings.ToValidUTF8(text[:min(len(text), 1000)], "?")
}
