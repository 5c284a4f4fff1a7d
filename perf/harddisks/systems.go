package main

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

// firstPort is that of the first chunkserver.
const firstPort = 9501

type varve struct{ program, dir string }

// command keeps all state in the cluster's directory, where it does not meet that of a running 'varve up'.
func (v varve) command(args ...string) *exec.Cmd {
	c := exec.Command(v.program, args...)
	c.Env = append(os.Environ(), "XDG_RUNTIME_DIR="+v.dir, "VARVE_CLUSTER_KEY_FILE="+v.dir+"/key", "VARVE_MOUNT_STATE="+v.dir+"/mount",
		"VARVE_CHUNKD_DISK_KIND=hdd") // the files behind the loop devices have no path by which a chunkserver could tell
	return c
}

func (v varve) version() (string, error) {
	out, err := output(v.command("--version"))
	return strings.TrimPrefix(out, "varve version "), err
}

func (v varve) master() (*exec.Cmd, error) {
	_, err := output(v.command("init", "--key-file", v.dir+"/key"))
	return v.command("master", "--dir", v.dir+"/master"), err
}

func (v varve) chunkserver(n int, disks []string) (*exec.Cmd, error) {
	return v.command("chunkd", "--dirs", strings.Join(disks, ","), "--listen", fmt.Sprintf("127.0.0.1:%d", firstPort+n), "--http", ""), nil
}

func (v varve) mount(dir string) *exec.Cmd     { return v.command("mount", "-o", "noshortcircuit", dir) }
func (v varve) twoCopies(dir string) *exec.Cmd { return v.command("goal", "set", "-r", "2", dir) }

// setClass gives a directory a new class with a rule, or with options.
func (v varve) setClass(dir, rule string) error {
	args := []string{rule}
	if strings.HasPrefix(rule, "--") {
		args = strings.Fields(rule)
	}
	_, err := output(v.command(append([]string{"class", "create", "measured"}, args...)...))
	if err == nil {
		_, err = output(v.command("class", "set", "-r", "measured", dir))
	}
	return err
}

// status asks the master. The exit code also tells of problems of the cluster, so what is printed decides.
func (v varve) status() (s wire.Status, err error) {
	out, failed := v.command("status", "--json").Output()
	if err := json.Unmarshal(out, &s); err != nil {
		return s, errors.Join(failed, err)
	}
	return s, nil
}

func (v varve) readyDisks() (n int, err error) {
	s, err := v.status()
	for _, server := range s.Servers {
		for _, disk := range server.Disks {
			if server.State == "up" && (disk.State == "ok" || disk.State == "slow") && !strings.HasPrefix(filepath.Base(disk.Path), "ssd") {
				n++
			}
		}
	}
	return n, err
}

type moosefs struct{ dir string }

func (moosefs) version() (string, error) {
	out, err := exec.Command("mfsmaster", "-v").CombinedOutput()
	return regexp.MustCompile(`\d+\.\d+\.\d+`).FindString(string(out)), err
}

// daemon writes a configuration, and returns the command that runs with it in the foreground.
func (m moosefs) daemon(program, name string, settings ...string) (*exec.Cmd, error) {
	data := filepath.Join(m.dir, name)
	settings = append(settings, "WORKING_USER=root", "WORKING_GROUP=root", "DATA_PATH="+data)
	return exec.Command(program, "-f", "-c", data+".cfg", "start"), errors.Join(os.MkdirAll(data, 0o755), writeLines(data+".cfg", settings...))
}

func (m moosefs) master() (*exec.Cmd, error) {
	c, err := m.daemon("mfsmaster", "master", "EXPORTS_FILENAME="+m.dir+"/exports", "REPLICATIONS_DELAY_INIT=1")
	return c, errors.Join(err, writeLines(m.dir+"/exports", "* / rw,alldirs,admin,maproot=0:0"),
		os.WriteFile(m.dir+"/master/metadata.mfs", []byte("MFSM NEW"), 0o644))
}

func (m moosefs) chunkserver(n int, disks []string) (*exec.Cmd, error) {
	name := fmt.Sprintf("chunkserver%d", n+1)
	list := filepath.Join(m.dir, name+".disks")
	c, err := m.daemon("mfschunkserver", name, "HDD_CONF_FILENAME="+list, "MASTER_HOST="+address, "CSSERV_LISTEN_HOST="+address,
		fmt.Sprintf("CSSERV_LISTEN_PORT=%d", firstPort+n))
	return c, errors.Join(err, writeLines(list, disks...))
}

func (moosefs) mount(dir string) *exec.Cmd     { return exec.Command("mfsmount", dir, "-H", address) }
func (moosefs) twoCopies(dir string) *exec.Cmd { return exec.Command("mfssetgoal", "-r", "2", dir) }

func (moosefs) readyDisks() (int, error) {
	out, err := output(exec.Command("mfscli", "-H", address, "-SHD", "-s", "|"))
	return strings.Count(out, "|ok|"), err
}

func writeLines(path string, lines ...string) error {
	return os.WriteFile(path, []byte(strings.Join(lines, "\n")+"\n"), 0o644)
}
