// Package datadir finds out why a daemon cannot use a directory or device for its data, and names the remedy: the
// cause is the owner or mode of something on the way, or the sandbox of the daemon's systemd unit, or a file system
// that is not mounted.
//
// The chunkserver and the commands of master, metalogger and mount call it. Its only state is the files of MountPoints.
package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"

	"github.com/varvefs/varve/internal/security/account"
	"golang.org/x/sys/unix"
)

// privateTmp matches the source of the /tmp and /var/tmp that systemd makes for a unit of ours.
var privateTmp = regexp.MustCompile(`/systemd-private-[0-9a-f]+-varve-(master|metalogger|chunkd)[^/]*\.service-`)

// Check refuses a directory that could be used, but would lose what is stored there.
func Check(dir string) error {
	if at, _ := reachable(dir); privateTmp.MatchString(mountOf(at).root) {
		return fmt.Errorf("%s is in the unit's own temporary directory (PrivateTmp), which systemd removes when the unit stops; "+
			"choose a place outside /tmp and /var/tmp", dir)
	}
	return nil
}

// Explain adds cause and remedy to an error that denies access to dir or to something in it. Other errors, and nil,
// stay as they are.
func Explain(err error, dir string) error {
	var failed *fs.PathError
	if !errors.As(err, &failed) || !errors.Is(failed, unix.EACCES) && !errors.Is(failed, unix.EROFS) {
		return err
	}
	dir, absErr := filepath.Abs(dir)
	path, pathErr := filepath.Abs(failed.Path)
	if absErr != nil || pathErr != nil || !below(path, dir) && !below(dir, path) {
		return err
	}
	if below(dir, path) {
		path = dir
	}
	if why := explain(dir, path, errors.Is(failed, unix.EROFS)); why != "" {
		return fmt.Errorf("%w: %s", err, why)
	}
	return err
}

// explain returns the cause and remedy for denied access to path, which is dir or lies in it; "": none is found.
func explain(dir, path string, readOnly bool) string {
	at, info := reachable(path)
	m := mountOf(at)
	const edit = "choose another place, or allow it with 'systemctl edit' and the lines [Service] and "
	switch {
	case info == nil:
		return ""
	case strings.HasSuffix(m.root, "/inaccessible/dir"):
		return fmt.Sprintf("the unit hides %s; %sProtectHome=no", m.point, edit)
	case readOnly && m.root != "/" && os.Getenv("INVOCATION_ID") != "": // a bind mount, in a unit
		return fmt.Sprintf("the unit makes %s read-only; %sReadWritePaths=%s", m.point, edit, dir)
	case readOnly:
		return fmt.Sprintf("the file system on %s is mounted read-only; 'dmesg' says whether errors are the reason", m.point)
	}
	st := info.Sys().(*syscall.Stat_t)
	users := account.Users()
	me := users.Name(uint32(os.Geteuid()))
	cause := fmt.Sprintf("this process runs as %s, and %s belongs to %s and has the mode %04o", me, at, users.Name(st.Uid), st.Mode&0o7777)
	_, dirErr := os.Stat(dir)
	switch {
	case info.Mode()&fs.ModeDevice != 0:
		return fmt.Sprintf("%s; 'usermod -aG disk %s' and a restart, or a udev rule, allow it", cause, me)
	case errors.Is(dirErr, fs.ErrNotExist):
		return fmt.Sprintf("%s; if no disk is to be mounted there first, as root: install -d -o %s -m 750 %s", cause, quote(me), quote(dir))
	case dirErr != nil:
		return fmt.Sprintf("%s; as root: setfacl -m u:%s:x %s", cause, quote(me), quote(at))
	}
	return fmt.Sprintf("%s; if its disk is mounted, as root: chown -RH %s: %s", cause, quote(me), quote(dir)) + modeRemedy(st, at)
}

// modeRemedy returns a chmod command to append to the remedy, if even the owner has too few permissions; else "".
func modeRemedy(st *syscall.Stat_t, path string) string {
	need := uint32(0o600)
	if st.Mode&unix.S_IFMT == unix.S_IFDIR {
		need = 0o700
	}
	if st.Mode&need == need {
		return ""
	}
	return " && chmod u+rwX " + quote(path)
}

// reachable returns path or its nearest ancestor that this process can stat, following symbolic links.
func reachable(path string) (string, fs.FileInfo) {
	const mostLinks = 40
	for links := 0; ; {
		if info, err := os.Stat(path); err == nil {
			return path, info
		}
		parent := filepath.Dir(path)
		switch target, err := os.Readlink(path); {
		case err == nil && links < mostLinks:
			if links++; !filepath.IsAbs(target) {
				target = filepath.Join(parent, target)
			}
			path = target
		case parent == path:
			return path, nil
		default:
			path = parent
		}
	}
}

func below(path, dir string) bool {
	return strings.HasPrefix(path+"/", strings.TrimSuffix(dir, "/")+"/")
}

var plainWord = regexp.MustCompile(`^[\w@%+=:,./-]+$`)

// quote quotes a word for the shell, if necessary.
func quote(word string) string {
	if plainWord.MatchString(word) {
		return word
	}
	return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
}

// mount is a line of /proc/self/mountinfo: the directory root of a file system is shown at point.
type mount struct{ root, point string }

var mountID = regexp.MustCompile(`mnt_id:\s*(\d+)`)

// mountOf finds the mount that path lies on. Without /proc it gives the zero value.
func mountOf(path string) mount {
	fd, err := unix.Open(path, unix.O_PATH|unix.O_CLOEXEC, 0)
	if err != nil {
		return mount{}
	}
	defer unix.Close(fd)
	info, _ := os.ReadFile(fmt.Sprintf("/proc/self/fdinfo/%d", fd))
	all, _ := os.ReadFile("/proc/self/mountinfo")
	id := mountID.FindStringSubmatch(string(info))
	for line := range strings.Lines(string(all)) {
		if f := strings.Fields(line); id != nil && len(f) > 4 && f[0] == id[1] {
			return mount{root: f[3], point: f[4]}
		}
	}
	return mount{}
}
