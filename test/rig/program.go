package rig

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/varvefs/varve/test/rig/process"
	"github.com/varvefs/varve/test/rig/servers"
)

// reloadVariable is an environment variable with the path of a varve binary. If set, that binary serves all mounts, and
// each mount is reloaded every two seconds.
const reloadVariable = "VARVE_RELOAD"

// startProgram starts the mount by running MountOptions.Program, and waits until it is mounted.
func (m *Mount) startProgram() (err error) {
	r, dir := &m.role, m.c.Dir()
	access := []string{"--credential", r.Credential}
	if r.Credential == "" {
		access = []string{"--key-file", filepath.Join(dir, "cluster.key")}
		if _, missing := os.Stat(access[1]); missing != nil {
			err = os.WriteFile(access[1], fmt.Appendf(nil, "%x\n", servers.Key), 0o600)
		}
	}
	cmd := exec.Command(r.Program, append([]string{"mount", "-f", "--config", os.DevNull, "--state", dir, "--path", r.Path,
		"--timeout", r.Timeout.String(), "-o", r.Options, r.Master, r.Dir}, access...)...)
	if err == nil {
		m.Process, err = process.Start(nil, filepath.Join(dir, r.Name+".log"), cmd)
	}
	if err != nil {
		return err
	}
	return m.AwaitLog("msg=mounted")
}

// Reload replaces the mount's worker process by 'varve mount --reload'. It needs MountOptions.Program.
func (m *Mount) Reload() error {
	if out, err := exec.Command(m.role.Program, "mount", "--reload", m.Dir).CombinedOutput(); err != nil {
		return fmt.Errorf("%w: %s", err, out)
	}
	return nil
}

// Crash kills the mount's worker process. It needs MountOptions.Program.
func (m *Mount) Crash() error { return m.KillChildren() }

// keepReloading reloads the mount every two seconds until the test ends. A shell runs the loop, because each child of
// the test would hold the test's open files, and their locks, for a moment.
func (m *Mount) keepReloading() {
	t, log := m.c.t, new(strings.Builder)
	cmd := exec.Command("bash", "-c", `while read -t 2; [ $? -gt 128 ]; do "$0" mount --reload "$1" || exit; done`, m.role.Program, m.Dir)
	cmd.Stderr = log
	input, err := cmd.StdinPipe()
	if err = errors.Join(err, cmd.Start()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := errors.Join(input.Close(), cmd.Wait()); err != nil {
			t.Error(err, ": ", log)
		}
	})
}
