// Package systems has the commands and steps with which the suites in perf start and mount a cluster of Varve or of
// MooseFS. The caller runs them in a network namespace of its own. The package has no state.
package systems

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/varvefs/varve/internal/json"
	"github.com/varvefs/varve/wire"
)

// Address is that of all servers: MooseFS refuses 127.0.0.1.
const Address = "10.77.0.1"

// FirstPort is that of the first chunkserver.
const FirstPort = 9501

// System is what differs between Varve and MooseFS.
type System interface {
	Version() (string, error)
	Master() (*exec.Cmd, error)
	Chunkserver(n int, disks []string) (*exec.Cmd, error)
	Mount(dir string) *exec.Cmd // it ends when the file system is mounted
	TwoCopies(dir string) *exec.Cmd
	ReadyDisks() (int, error)
}

// Varve keeps its files in Dir.
type Varve struct{ Program, Dir string }

// Command keeps all state in the cluster's directory, where it does not meet that of a running 'varve up'.
func (v Varve) Command(args ...string) *exec.Cmd {
	c := exec.Command(v.Program, args...)
	c.Env = append(os.Environ(), "XDG_RUNTIME_DIR="+v.Dir, "VARVE_CLUSTER_KEY_FILE="+v.Dir+"/key", "VARVE_MOUNT_STATE="+v.Dir+"/mount")
	return c
}

func (v Varve) Version() (string, error) {
	out, err := Output(v.Command("--version"))
	return strings.TrimPrefix(out, "varve version "), err
}

func (v Varve) Master() (*exec.Cmd, error) {
	_, err := Output(v.Command("init", "--key-file", v.Dir+"/key"))
	return v.Command("master", "--dir", v.Dir+"/master"), err
}

func (v Varve) Chunkserver(n int, disks []string) (*exec.Cmd, error) {
	return v.Command("chunkd", "--dirs", strings.Join(disks, ","), "--listen", fmt.Sprintf("%s:%d", Address, FirstPort+n), "--http", ""), nil
}

func (v Varve) Mount(dir string) *exec.Cmd     { return v.Command("mount", "-o", "noshortcircuit", dir) }
func (v Varve) TwoCopies(dir string) *exec.Cmd { return v.Command("goal", "set", "-r", "2", dir) }

// SetClass gives a directory a new class with a rule, or with options.
func (v Varve) SetClass(dir, rule string) error {
	args := []string{rule}
	if strings.HasPrefix(rule, "--") {
		args = strings.Fields(rule)
	}
	_, err := Output(v.Command(append([]string{"class", "create", "measured"}, args...)...))
	if err == nil {
		_, err = Output(v.Command("class", "set", "-r", "measured", dir))
	}
	return err
}

// Status asks the master. The exit code also tells of problems of the cluster, so what is printed decides.
func (v Varve) Status() (s wire.Status, err error) {
	out, failed := v.Command("status", "--json").Output()
	if err := json.Unmarshal(out, &s); err != nil {
		return s, errors.Join(failed, err)
	}
	return s, nil
}

func (v Varve) ReadyDisks() (n int, err error) {
	s, err := v.Status()
	for _, server := range s.Servers {
		for _, disk := range server.Disks {
			if server.State == "up" && (disk.State == "ok" || disk.State == "slow") && !strings.HasPrefix(filepath.Base(disk.Path), "ssd") {
				n++
			}
		}
	}
	return n, err
}

// MooseFS keeps its files in Dir.
type MooseFS struct{ Dir string }

func (MooseFS) Version() (string, error) {
	out, err := exec.Command("mfsmaster", "-v").CombinedOutput()
	return regexp.MustCompile(`\d+\.\d+\.\d+`).FindString(string(out)), err
}

// daemon writes a configuration, and returns the command that runs with it in the foreground.
func (m MooseFS) daemon(program, name string, settings ...string) (*exec.Cmd, error) {
	data := filepath.Join(m.Dir, name)
	settings = append(settings, "WORKING_USER=root", "WORKING_GROUP=root", "DATA_PATH="+data)
	return exec.Command(program, "-f", "-c", data+".cfg", "start"), errors.Join(os.MkdirAll(data, 0o755), writeLines(data+".cfg", settings...))
}

func (m MooseFS) Master() (*exec.Cmd, error) {
	c, err := m.daemon("mfsmaster", "master", "EXPORTS_FILENAME="+m.Dir+"/exports", "REPLICATIONS_DELAY_INIT=1")
	return c, errors.Join(err, writeLines(m.Dir+"/exports", "* / rw,alldirs,admin,maproot=0:0"),
		os.WriteFile(m.Dir+"/master/metadata.mfs", []byte("MFSM NEW"), 0o644))
}

func (m MooseFS) Chunkserver(n int, disks []string) (*exec.Cmd, error) {
	name := fmt.Sprintf("chunkserver%d", n+1)
	list := filepath.Join(m.Dir, name+".disks")
	c, err := m.daemon("mfschunkserver", name, "HDD_CONF_FILENAME="+list, "MASTER_HOST="+Address, "CSSERV_LISTEN_HOST="+Address,
		fmt.Sprintf("CSSERV_LISTEN_PORT=%d", FirstPort+n))
	return c, errors.Join(err, writeLines(list, disks...))
}

func (MooseFS) Mount(dir string) *exec.Cmd     { return exec.Command("mfsmount", dir, "-H", Address) }
func (MooseFS) TwoCopies(dir string) *exec.Cmd { return exec.Command("mfssetgoal", "-r", "2", dir) }

func (MooseFS) ReadyDisks() (int, error) {
	out, err := Output(exec.Command("mfscli", "-H", Address, "-SHD", "-s", "|"))
	return strings.Count(out, "|ok|"), err
}

func writeLines(path string, lines ...string) error {
	return os.WriteFile(path, []byte(strings.Join(lines, "\n")+"\n"), 0o644)
}

// Output runs a program and returns what it prints. An error has its complaints.
func Output(cmd *exec.Cmd) (string, error) {
	var complaints strings.Builder
	cmd.Stderr = &complaints
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%s: %w: %s", cmd, err, strings.TrimSpace(complaints.String()))
	}
	return strings.TrimSpace(string(out)), nil
}
