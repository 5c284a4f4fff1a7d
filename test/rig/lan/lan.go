package lan

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// LAN is one bridge with its hosts.
type LAN struct {
	net    netip.Prefix
	bridge *space
	hosts  []*Host
	faults []Fault
	cables map[string]*cable // the links that Delay has made, by bridge port
}

// ErrNoNamespaces means that the machine does not allow new namespaces, as in most containers.
var ErrNoNamespaces = errors.New("namespaces cannot be made here")

// Needs returns an error if root, a tool for building a LAN, or one of the given programs is missing.
func Needs(programs ...string) error {
	if os.Geteuid() != 0 {
		return errors.New("network namespaces need root")
	}
	for _, p := range append([]string{"ip", "unshare"}, programs...) {
		if _, err := exec.LookPath(p); err != nil {
			return fmt.Errorf("%s is not installed", p)
		}
	}
	return nil
}

// Require skips a test without root, and fails it if a program is not installed.
func Require(t testing.TB, programs ...string) {
	t.Helper()
	if err := Needs(programs...); os.Geteuid() != 0 {
		t.Skip(err)
	} else if err != nil {
		t.Fatal(err)
	}
}

// New makes a bridge for hosts with addresses in the given network, IPv4 or IPv6.
func New(network string) (*LAN, error) {
	p, err := netip.ParsePrefix(network)
	if err != nil {
		return nil, err
	}
	s, err := newSpace("--net", "")
	if err != nil {
		return nil, fmt.Errorf("make a namespace for the bridge: %w", err)
	}
	l := &LAN{net: p, bridge: s, cables: map[string]*cable{}}
	// Without spanning tree and snooping a port forwards at once.
	err = s.all("ip link set lo up", "ip link add lan0 type bridge stp_state 0 forward_delay 0 mcast_snooping 0", "ip link set lan0 up")
	if err != nil {
		l.Close()
		return nil, err
	}
	return l, nil
}

// Close ends all processes on all hosts and removes the network.
func (l *LAN) Close() {
	for _, h := range l.hosts {
		h.PowerOff()
	}
	for _, c := range l.cables {
		c.closed.Store(true)
	}
	l.bridge.end()
}

// Host is one machine. For Start, Run, RunFor and Root, a nil Host is the real one.
type Host struct {
	Name string
	Addr netip.Addr
	dir  string // stores the host's files across boots
	lan  *LAN

	sharesPIDs bool

	mu    sync.Mutex // guards what follows
	s     *space     // the host's namespaces; nil while it is off
	n     int        // number of boots
	cards int        // number of network cards that Card has added
}

// overlaid lists the directories of which each host has its own copy, by overlayfs.
var overlaid = []string{"/etc", "/root", "/run", "/mnt", "/var/lib"}

// Host adds a machine and switches it on. Its files are kept in dir.
func (l *LAN) Host(name, addr, dir string) (*Host, error) {
	a, err := netip.ParseAddr(addr)
	if err != nil {
		return nil, err
	}
	h := &Host{Name: name, Addr: a, dir: dir, lan: l}
	l.hosts = append(l.hosts, h)
	return h, h.PowerOn()
}

// PowerOn boots the host: it makes the namespaces and connects them to the bridge, but starts no daemon.
func (h *Host) PowerOn() error {
	var script strings.Builder
	fmt.Fprintf(&script, "set -e; hostname %s; mount --make-rprivate /; mount -t proc proc /proc\n", h.Name)
	// The new mount namespace has copies of other tests' mounts. They would keep those mounts' processes from ending.
	script.WriteString(`for m in $(awk '$3 == "fuse.varve" {print $2}' /proc/mounts); do umount -cil "$m" 2>/dev/null || :; done` + "\n")
	for _, d := range overlaid {
		upper := filepath.Join(h.dir, strings.ReplaceAll(d[1:], "/", "-"))
		if err := makeUpper(upper, d); err != nil {
			return err
		}
		fmt.Fprintf(&script, "mount -t overlay overlay -o lowerdir=%s,upperdir=%s/upper,workdir=%s/work %s\n", d, upper, upper, d)
	}
	fmt.Fprintf(&script, "cat %[1]s/uuid >%[2]s/boot; mount --bind %[2]s/boot %[1]s/boot_id\n", "/proc/sys/kernel/random", h.dir)
	flags := "--net --mount --uts"
	if !h.sharesPIDs {
		flags += " --pid --fork --kill-child"
	}
	s, err := newSpace(flags, script.String())
	if err != nil {
		return fmt.Errorf("switch on %s: %w", h.Name, err)
	}
	if h.sharesPIDs {
		if s.uts, err = os.Open(fmt.Sprintf("/proc/%d/ns/uts", s.init)); err != nil {
			s.end()
			return err
		}
	}
	h.mu.Lock()
	h.s, h.n = s, h.n+1
	h.mu.Unlock()
	if err := h.plug(s); err != nil {
		return fmt.Errorf("plug %s in: %w", h.Name, err)
	}
	return nil
}

// SharePIDs boots the host anew in the caller's PID namespace, so that its mounts can inspect the caller in /proc.
func (h *Host) SharePIDs() error {
	h.PowerOff()
	h.sharesPIDs = true
	return h.PowerOn()
}

// makeUpper creates the upper and work directories for an overlay of lower, at the first boot. A whiteout hides
// lower/varve, where a Varve on the real machine keeps its settings, key and state.
func makeUpper(dir, lower string) error {
	if _, err := os.Stat(dir + "/work"); err == nil {
		return nil
	}
	if err := errors.Join(os.MkdirAll(dir+"/upper", 0o755), os.Mkdir(dir+"/work", 0o755)); err != nil {
		return err
	}
	if _, err := os.Lstat(lower + "/varve"); errors.Is(err, os.ErrNotExist) {
		return nil
	}
	return os.NewSyscallError("mknod", syscall.Mknod(dir+"/upper/varve", syscall.S_IFCHR, 0))
}

// plug connects the host's eth0 to its port of the bridge. The port of an earlier boot vanishes with its veth peer. The
// MAC address is derived from the IP address, so that it is the same after each boot.
func (h *Host) plug(s *space) error {
	port, bits := h.port(), h.lan.net.Bits()
	a := h.Addr.As16()
	err := h.lan.bridge.all(
		fmt.Sprintf("ip link add %s type veth peer name eth0 address 02:00:%02x:%02x:%02x:%02x netns %d", port, a[12], a[13], a[14], a[15], s.init),
		fmt.Sprintf("ip link set %s master lan0 up", port))
	if err != nil {
		return err
	}
	nodad := ""
	if h.Addr.Is6() {
		nodad = " nodad"
	}
	return s.all("ip link set lo up", "ip link set eth0 up", fmt.Sprintf("ip addr add %s/%d dev eth0%s", h.Addr, bits, nodad))
}

// Card gives the host another network card, which is up and has no address. It is gone after
// the next boot, as is a card that is taken out with 'ip link del'.
func (h *Host) Card(name string) error {
	h.mu.Lock()
	s := h.s
	h.cards++
	port := fmt.Sprintf("%s.%d.%d", h.Name, h.n, h.cards)
	h.mu.Unlock()
	if s == nil {
		return fmt.Errorf("%s is off", h.Name)
	}
	err := h.lan.bridge.all(
		fmt.Sprintf("ip link add %s type veth peer name %s netns %d", port, name, s.init),
		fmt.Sprintf("ip link set %s master lan0 up", port))
	if err != nil {
		return err
	}
	return s.all("ip link set " + name + " up")
}

// port returns the name of the bridge's end of the host's veth pair. Each boot has a new name, since the kernel removes
// the old device only some time after PowerOff.
func (h *Host) port() string {
	h.mu.Lock()
	defer h.mu.Unlock()
	return fmt.Sprintf("%s.%d", h.Name, h.n)
}

// PowerOff ends all processes of the host at once.
func (h *Host) PowerOff() {
	h.mu.Lock()
	s := h.s
	h.s = nil
	h.mu.Unlock()
	if s == nil {
		return
	}
	if s.uts != nil {
		s.killMembers()
		_ = s.uts.Close() // it only kept the namespace alive
	}
	s.end()
}

// Start starts a command on the host. The process ends with the host at the latest.
func (h *Host) Start(c *exec.Cmd) error {
	if h == nil {
		return c.Start()
	}
	h.mu.Lock()
	s := h.s
	h.mu.Unlock()
	if s == nil {
		return fmt.Errorf("%s is off", h.Name)
	}
	c.Env = append(c.Environ(), "XDG_RUNTIME_DIR=/run") // or tools would find a 'varve up' of the real machine
	return s.start(c)
}

// Run runs a command on the host, and returns its standard output and error together.
func (h *Host) Run(name string, args ...string) (string, error) {
	c := exec.Command(name, args...)
	var out strings.Builder
	c.Stdout, c.Stderr = &out, &out
	err := h.Start(c)
	if err == nil {
		err = c.Wait()
	}
	if err != nil {
		err = fmt.Errorf("%s %s: %w: %s", name, strings.Join(args, " "), err, strings.TrimSpace(out.String()))
		if h != nil {
			err = fmt.Errorf("on %s: %w", h.Name, err)
		}
	}
	return out.String(), err
}

// RunFor is like Run, but ends the command and its children after the time limit.
func (h *Host) RunFor(limit time.Duration, name string, args ...string) (string, error) {
	return h.Run("timeout", append([]string{"-k", "5", fmt.Sprint(limit.Seconds()), name}, args...)...)
}

// Do calls f on a thread that is in the host's network namespace: sockets that f
// opens itself belong to the host, wherever they are used later.
func (h *Host) Do(f func() error) error {
	h.mu.Lock()
	s := h.s
	h.mu.Unlock()
	if s == nil {
		return fmt.Errorf("%s is off", h.Name)
	}
	return s.inside(unix.CLONE_NEWNET, f)
}

// Path returns where the real machine stores a file of the host's overlays, such as one in /etc. The file is there only
// if the host has written it.
func (h *Host) Path(name string) string {
	for _, d := range overlaid {
		if rest, ok := strings.CutPrefix(name, d+"/"); ok {
			return filepath.Join(h.dir, strings.ReplaceAll(d[1:], "/", "-"), "upper", rest)
		}
	}
	return name
}

// Root returns the path by which processes outside the host reach its root directory, or "" if h is nil or off.
func (h *Host) Root() string {
	if h == nil {
		return ""
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.s == nil {
		return ""
	}
	return fmt.Sprintf("/proc/%d/root", h.s.init)
}

// space is a set of namespaces held open by a process that sleeps.
type space struct {
	cmd  *exec.Cmd
	init int      // PID of the process that holds the namespaces open
	uts  *os.File // UTS namespace of a host that shares PIDs; kept open so that its number is not reused
}

// newSpace makes the namespaces that the flags of unshare(1) name, runs the script in them, and leaves a process
// sleeping there. That process adopts orphans; it ignores SIGCHLD, so that the kernel reaps them.
func newSpace(flags, script string) (*space, error) {
	args := append(strings.Fields(flags), "/bin/sh", "-c", script+"\ntrap '' CHLD; echo ready; exec sleep infinity")
	c := exec.Command("unshare", args...)
	var said strings.Builder
	c.Stderr = &said
	out, err := c.StdoutPipe()
	if err != nil {
		return nil, err
	}
	c.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL, Setpgid: true}
	started := make(chan error)
	ended := make(chan struct{})
	go func() { // keeps its thread, since Pdeathsig is sent when the thread that started the child ends
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		err := c.Start()
		started <- err
		if err == nil {
			<-ended
		}
	}()
	if err := <-started; err != nil {
		return nil, err
	}
	s := &space{cmd: c, init: c.Process.Pid}
	go func() { c.Process.Wait(); close(ended) }()
	if line, err := bufio.NewReader(out).ReadString('\n'); err != nil || line != "ready\n" {
		c.Process.Kill()
		<-ended
		return nil, fmt.Errorf("%w: %v %s", ErrNoNamespaces, err, said.String())
	}
	if strings.Contains(flags, "--fork") {
		if s.init, err = onlyChild(c.Process.Pid); err != nil {
			c.Process.Kill()
			return nil, err
		}
	}
	go io.Copy(io.Discard, out)
	return s, nil
}

// onlyChild returns the PID of the only child of pid.
func onlyChild(pid int) (int, error) {
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/task/%d/children", pid, pid))
	if err != nil {
		return 0, err
	}
	return strconv.Atoi(strings.TrimSpace(string(b)))
}

func (s *space) end() { s.cmd.Process.Kill() }

// killMembers kills the processes in the space's UTS namespace, also those that they start meanwhile.
func (s *space) killMembers() {
	own, err := os.Readlink(fmt.Sprint("/proc/self/fd/", s.uts.Fd()))
	// This process is spared: one of its threads enters the namespaces to start commands.
	killed := map[int]bool{s.init: true, os.Getpid(): true}
	for before := 0; err == nil && before < len(killed); {
		before = len(killed)
		entries, _ := os.ReadDir("/proc")
		for _, e := range entries {
			pid, notPID := strconv.Atoi(e.Name())
			if uts, _ := os.Readlink("/proc/" + e.Name() + "/ns/uts"); notPID == nil && uts == own && !killed[pid] {
				killed[pid] = true
				_ = unix.Kill(pid, unix.SIGKILL) // the process may have ended
			}
		}
	}
}

// all runs each command in the network namespace. Commands are split at blanks, without a shell.
func (s *space) all(commands ...string) error {
	for _, text := range commands {
		words := strings.Fields(text)
		if err := s.pipe("", words[0], words[1:]...); err != nil {
			return err
		}
	}
	return nil
}

func (s *space) start(c *exec.Cmd) error {
	return s.inside(unix.CLONE_NEWNET|unix.CLONE_NEWUTS|unix.CLONE_NEWPID|unix.CLONE_NEWNS, c.Start)
}

// inside calls f on a thread that has entered the namespaces, and that is thrown
// away afterwards.
func (s *space) inside(flags int, f func() error) error {
	result := make(chan error)
	go func() {
		runtime.LockOSThread() // never unlocked: the thread ends with this goroutine
		result <- s.enter(flags, f)
	}()
	return <-result
}

func (s *space) enter(flags int, f func() error) error {
	names := map[int]string{unix.CLONE_NEWNET: "net", unix.CLONE_NEWUTS: "uts", unix.CLONE_NEWPID: "pid", unix.CLONE_NEWNS: "mnt"}
	var fds []int
	defer func() {
		for _, fd := range fds {
			unix.Close(fd)
		}
	}()
	var kinds []int
	for _, kind := range []int{unix.CLONE_NEWNET, unix.CLONE_NEWUTS, unix.CLONE_NEWPID, unix.CLONE_NEWNS} {
		if flags&kind == 0 {
			continue
		}
		fd, err := unix.Open(fmt.Sprintf("/proc/%d/ns/%s", s.init, names[kind]), unix.O_RDONLY|unix.O_CLOEXEC, 0)
		if err != nil {
			return fmt.Errorf("namespace %s: %w", names[kind], err)
		}
		fds, kinds = append(fds, fd), append(kinds, kind)
	}
	if flags&unix.CLONE_NEWNS != 0 {
		if err := unix.Unshare(unix.CLONE_FS); err != nil {
			return err
		}
	}
	for i, fd := range fds {
		if err := unix.Setns(fd, kinds[i]); err != nil {
			return fmt.Errorf("enter the %s namespace: %w", names[kinds[i]], err)
		}
	}
	return f()
}

// pipe runs a command in the network namespace with text as its input.
func (s *space) pipe(text, name string, args ...string) error {
	c := exec.Command(name, args...)
	var out strings.Builder
	c.Stdin, c.Stdout, c.Stderr = strings.NewReader(text), &out, &out
	err := s.inside(unix.CLONE_NEWNET, c.Start)
	if err == nil {
		err = c.Wait()
	}
	if err != nil {
		return fmt.Errorf("%s: %w: %s", c, err, strings.TrimSpace(out.String()))
	}
	return nil
}
