package systemd

import (
	"bufio"
	"crypto/sha256"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/test/rig/process"
)

// Network is the service that gives a host its address.
type Network string

// Debian's services that configure the network. Only ifupdown removes the address at a shutdown.
const (
	Ifupdown Network = "networking.service"
	Networkd Network = "systemd-networkd.service"
)

// dropped are the Linux capabilities that a host lacks, since they could change the real machine. Without CAP_SYS_BOOT,
// systemd exits instead of switching off.
const dropped = "-sys_boot,-sys_module,-sys_time,-sys_rawio,-syslog,-wake_alarm,-block_suspend," +
	"-audit_control,-audit_read,-mac_admin,-mac_override"

// patience is the time limit for a command, a boot or a shutdown.
const patience = 5 * time.Minute

// Host is one machine of a site.
type Host struct {
	Name string
	Addr netip.Addr

	site    *Site
	dir     string
	network Network
	boots   int
	boot    *boot // nil while the host is off
}

// boot is the state of a host from power-on to power-off.
type boot struct {
	init  *os.Process
	ended chan struct{}
	port  string   // of the bridge
	disk  *os.File // the root of its file system
}

// Add adds a host with a fresh Debian and an address in a /24. It is off.
func (s *Site) Add(name, addr string, network Network) *Host {
	s.t.Helper()
	h := &Host{Name: name, Addr: netip.MustParseAddr(addr), site: s, dir: filepath.Join(s.dir, name), network: network}
	s.check(os.MkdirAll(h.dir+"/root", 0o755))
	s.local("cp", "--sparse=always", s.image, h.dir+"/disk")
	s.Hosts = append(s.Hosts, h)
	return h
}

// configure writes what Debian's installer would.
func (h *Host) configure(root string) {
	files := map[string]string{
		"hostname":   h.Name,
		"hosts":      "127.0.0.1 localhost\n127.0.1.1 " + h.Name,
		"machine-id": fmt.Sprintf("%.16x", sha256.Sum256([]byte(h.dir))),
	}
	if h.network == Ifupdown {
		files["network/interfaces"] = fmt.Sprintf("auto eth0\niface eth0 inet static\n  address %s/24", h.Addr)
	} else {
		files["systemd/network/eth0.network"] = fmt.Sprintf(
			"[Match]\nName=eth0\n[Network]\nAddress=%s/24\nLinkLocalAddressing=no", h.Addr)
	}
	for name, text := range files {
		h.site.check(os.WriteFile(filepath.Join(root, "etc", name), []byte(text+"\n"), 0o644))
	}
	h.site.local("chroot", root, "systemctl", "--root", "/", "enable", string(h.network))
}

// PowerOn starts the host, and returns when its systemd takes commands.
func (h *Host) PowerOn() {
	s := h.site
	s.t.Helper()
	s.check(os.Mkdir(h.cgroup(), 0o755))
	cgroup, err := os.Open(h.cgroup())
	s.check(err)
	defer cgroup.Close()
	log, err := process.OpenLog(h.dir + "/console")
	s.check(err)
	defer log.Close()

	cmd := exec.Command("unshare", "--cgroup", "bash", "init.sh", h.dir, s.Share)
	cmd.Env, cmd.Stderr = []string{"PATH=/usr/sbin:/usr/bin", "DROPPED=" + dropped}, log
	cmd.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags: unix.CLONE_NEWNS | unix.CLONE_NEWNET | unix.CLONE_NEWPID | unix.CLONE_NEWUTS | unix.CLONE_NEWIPC,
		Setsid:     true, UseCgroupFD: true, CgroupFD: int(cgroup.Fd()),
	}
	proceed, err := cmd.StdinPipe()
	s.check(err)
	mounted, err := cmd.StdoutPipe()
	s.check(err)
	s.check(cmd.Start())
	_, err = bufio.NewReader(mounted).ReadString('\n')
	if err != nil {
		s.t.Fatalf("%s cannot mount its disk (%v): %s", h.Name, cmd.Wait(), h.console())
	}
	h.boots++
	a := h.Addr.As4()
	b := &boot{init: cmd.Process, ended: make(chan struct{}), port: fmt.Sprintf("p%d.%d", a[3], h.boots)}
	go func() {
		_ = cmd.Wait() // a power cut kills it
		close(b.ended)
	}()
	s.ip("link", "add", b.port, "up", "master", "lan0", "type", "veth", "peer", "name", "eth0",
		"address", fmt.Sprintf("02:00:%02x:%02x:%02x:%02x", a[0], a[1], a[2], a[3]), "netns", strconv.Itoa(b.init.Pid))
	b.disk, err = os.Open(fmt.Sprintf("/proc/%d/root%s/root", b.init.Pid, h.dir))
	s.check(err)
	if h.boot = b; h.boots == 1 {
		h.configure(b.disk.Name())
	}
	_, err = fmt.Fprintln(proceed)
	s.check(err)
	if err := process.Await(patience, "systemd", h.hasSystemd); err != nil {
		s.t.Fatalf("%s: %v: %s", h.Name, err, h.console())
	}
}

// hasSystemd reports whether the host's systemd listens. It also checks the name of PID 1, because until init.sh has
// changed its root, the socket found is the real machine's.
func (h *Host) hasSystemd() bool {
	if h.Off() {
		h.site.t.Fatalf("%s has not booted: %s", h.Name, h.console())
	}
	_, err := os.Stat(h.Path("/run/systemd/private"))
	name, _ := os.ReadFile(fmt.Sprintf("/proc/%d/comm", h.boot.init.Pid)) // empty if the process has ended
	return err == nil && string(name) == "systemd\n"
}

// AwaitBoot waits until systemd has started all units, and fails the test if one has failed.
func (h *Host) AwaitBoot() {
	h.site.t.Helper()
	h.Run("systemctl is-system-running --wait || { systemctl --failed; systemctl list-jobs; false; }")
}

// Boot is PowerOn and AwaitBoot.
func (h *Host) Boot() {
	h.site.t.Helper()
	h.PowerOn()
	h.AwaitBoot()
}

// PowerOff shuts the host down in order, and returns when it is off.
func (h *Host) PowerOff() {
	h.site.t.Helper()
	const poweroff = syscall.Signal(34 + 4) // SIGRTMIN+4 starts poweroff.target
	h.site.check(h.boot.init.Signal(poweroff))
	h.AwaitOff()
}

// AwaitOff waits for the end of a shutdown, such as one that a command on the host has begun.
func (h *Host) AwaitOff() {
	h.site.t.Helper()
	h.site.check(process.Await(patience, "the shutdown of "+h.Name, h.Off))
	// The port vanishes by itself only some time after the host's last socket.
	_ = exec.Command("nsenter", "--net="+h.site.dir+"/switch", "ip", "link", "delete", h.boot.port).Run()
	h.site.check(h.boot.disk.Close())
	h.boot = nil
	h.site.removeCgroup(h.cgroup())
	h.site.check(process.Await(patience, "the disk of "+h.Name+" to be unmounted", func() bool {
		return h.site.local("losetup", "--associated", h.dir+"/disk") == ""
	}))
}

// Reboot is PowerOff and Boot.
func (h *Host) Reboot() {
	h.site.t.Helper()
	h.PowerOff()
	h.Boot()
}

// Cut cuts the power of the host.
func (h *Host) Cut() {
	h.site.t.Helper()
	h.site.Cut(h)
}

// Off reports whether the host is off, or its systemd has ended.
func (h *Host) Off() bool {
	if h.boot == nil {
		return true
	}
	select {
	case <-h.boot.ended:
		return true
	default:
		return false
	}
}

func (h *Host) unplug() { h.site.ip("link", "set", h.boot.port, "down") }

// stopDisk makes the host's file system drop its journal and its dirty pages.
func (h *Host) stopDisk() {
	const shutdown, noLogFlush = 0x8004587d, 2 // FS_IOC_SHUTDOWN, FS_SHUTDOWN_FLAGS_NOLOGFLUSH
	h.site.check(os.NewSyscallError("ioctl", unix.IoctlSetPointerInt(int(h.boot.disk.Fd()), shutdown, noLogFlush)))
}

func (h *Host) kill() { h.site.check(h.boot.init.Kill()) }

// Run runs a bash script as root, and returns its output. The test fails if a command fails.
//
// The script belongs to no unit. What is to be stopped at a shutdown as a user's process is, must be started by
// 'ssh localhost'.
func (h *Host) Run(script string) string {
	h.site.t.Helper()
	out, err := h.Try(script)
	h.site.check(err)
	return out
}

// Try is Run for a script that may fail.
func (h *Host) Try(script string) (string, error) { return h.bash("", "-c", script) }

// Paste is Run for lines that are pasted into a terminal: a command that reads its input swallows the following ones.
func (h *Host) Paste(lines string) string {
	h.site.t.Helper()
	const end = "the last line was reached\n"
	out, err := h.bash(lines + "\necho " + end)
	h.site.check(err)
	out, reached := strings.CutSuffix(out, end)
	if !reached {
		h.site.t.Fatalf("on %s, a command has read the lines after it:\n%s\n%s", h.Name, lines, out)
	}
	return out
}

func (h *Host) bash(input string, args ...string) (string, error) {
	if h.Off() {
		return "", fmt.Errorf("%s is off", h.Name)
	}
	cmd := exec.Command("nsenter", append([]string{
		"--target", strconv.Itoa(h.boot.init.Pid), "--all", "setpriv", "--bounding-set", dropped, "env", "--chdir", "/root",
		"timeout", "--kill-after", "5", fmt.Sprint(patience.Seconds()), "bash", "-e",
	}, args...)...)
	cmd.Env = []string{"PATH=/usr/local/bin:/usr/sbin:/usr/bin", "HOME=/root", "LANG=C.UTF-8"}
	cmd.Stdin, cmd.WaitDelay = strings.NewReader(input), 10*time.Second
	out, err := cmd.CombinedOutput()
	if err != nil {
		err = fmt.Errorf("on %s: %s%s: %w\n%s", h.Name, input, strings.Join(args, " "), err, out)
	}
	return string(out), err
}

// Path is where the test finds a file of the host while that is on.
func (h *Host) Path(name string) string { return fmt.Sprintf("/proc/%d/root%s", h.boot.init.Pid, name) }

func (h *Host) cgroup() string { return filepath.Join(h.site.cgroup, h.Name) }

func (h *Host) console() string {
	text, _ := os.ReadFile(h.dir + "/console") // only adds detail to a failure
	return string(text)
}
