package settings

import (
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/spf13/cobra"
	"github.com/varvefs/varve/conf"
	"github.com/varvefs/varve/internal/json"
)

// RunningUp is the note that a 'varve up' leaves so that tools of the same user find it.
type RunningUp struct {
	Pid    int    `json:"pid"`
	Dir    string `json:"dir"`
	Config string `json:"config"` // its client.toml
	Mount  string `json:"mount"`
	Locked bool   `json:"locked,omitempty"` // the process holds a lock on the note; those of 0.6.0 and earlier do not
}

// notesDir is where the notes of this user are.
func notesDir() string {
	if d := os.Getenv("XDG_RUNTIME_DIR"); d != "" {
		return filepath.Join(d, "varve")
	}
	return filepath.Join(os.TempDir(), fmt.Sprintf("varve-%d", os.Getuid()))
}

// LeaveNote writes the note, and keeps it locked until the returned function takes it away again.
func (u RunningUp) LeaveNote() (func(), error) {
	dir := notesDir()
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	name := filepath.Join(dir, fmt.Sprintf("up-%d.json", u.Pid))
	f, err := os.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return nil, err
	}
	remove := func() { _, _ = os.Remove(name), f.Close() }
	u.Locked = syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB) == nil
	if err := json.NewEncoder(f).Encode(u); err != nil {
		remove()
		return nil, err
	}
	return remove, nil
}

// hasEnded reports whether the process that has left this note is gone. Its ID means nothing in another PID namespace.
func (u RunningUp) hasEnded(note string) bool {
	if !u.Locked {
		return errors.Is(syscall.Kill(u.Pid, 0), syscall.ESRCH)
	}
	f, err := os.Open(note)
	if err != nil {
		return false
	}
	defer f.Close()
	return syscall.Flock(int(f.Fd()), syscall.LOCK_SH|syscall.LOCK_NB) == nil
}

// runningUps reads the notes of those that still run and removes the others.
func runningUps() []RunningUp {
	dir := notesDir()
	if st, err := os.Stat(dir); err != nil || st.Sys().(*syscall.Stat_t).Uid != uint32(os.Getuid()) {
		return nil // another user's directory under our name is not to be trusted
	}
	names, _ := filepath.Glob(filepath.Join(dir, "up-*.json"))
	var all []RunningUp
	for _, name := range names {
		b, err := os.ReadFile(name)
		var u RunningUp
		if err != nil || json.Unmarshal(b, &u) != nil {
			continue
		}
		if u.hasEnded(name) {
			_ = os.Remove(name)
			continue
		}
		all = append(all, u)
	}
	return all
}

// LoadTool is Load for tools: without --config a running 'varve up' of this
// user is asked before the system's configuration. Of several the one with this
// master is taken; master may be "".
func (s *Flags) LoadTool(c *cobra.Command, master string) (*conf.File, error) {
	if s.file != "" || master == "" && s.namesOtherHost(c) {
		return s.Load(c)
	}
	ups := runningUps()
	if master != "" {
		ups = slices.DeleteFunc(ups, func(u RunningUp) bool {
			f, err := conf.Load(u.Config, nil)
			return err != nil || !slices.Contains(f.Cluster.Masters, master)
		})
	}
	switch len(ups) {
	case 0:
	case 1:
		of := *s
		of.file = ups[0].Config
		return of.Load(c)
	default:
		var names []string
		for _, u := range ups {
			names = append(names, "--config "+u.Config)
		}
		return nil, fmt.Errorf("%d clusters of 'varve up' are running; choose one: %s", len(ups), strings.Join(names, " or "))
	}
	return s.Load(c)
}

// namesOtherHost reports whether the flag or the environment names masters that are not those of a 'varve up', which
// are on loopback. Its key would not fit them.
func (s *Flags) namesOtherHost(c *cobra.Command) bool {
	f, err := conf.Load("", os.Environ())
	if err != nil {
		return false // Load says what is wrong
	}
	masters := f.Cluster.Masters
	if c.Flags().Changed("masters") {
		masters = s.flags.Cluster.Masters
	}
	return slices.ContainsFunc(masters, func(addr string) bool {
		host, _, _ := net.SplitHostPort(addr)
		return host != "localhost" && !net.ParseIP(host).IsLoopback()
	})
}
