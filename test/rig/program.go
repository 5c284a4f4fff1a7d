package rig

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"github.com/varvefs/varve/test/process"
	"github.com/varvefs/varve/test/rig/servers"
)

// reloadVariable names a program of Varve that serves all mounts, and is reloaded every two seconds.
const reloadVariable = "VARVE_RELOAD"

// startProgram is Start for a mount with MountOptions.Program.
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

// Reload has the mount's program take it over anew.
func (m *Mount) Reload() error {
	if out, err := exec.Command(m.role.Program, "mount", "--reload", m.Dir).CombinedOutput(); err != nil {
		return fmt.Errorf("%w: %s", err, out)
	}
	return nil
}

// Crash kills the worker of a mount with a program.
func (m *Mount) Crash() error { return m.KillChildren() }

func (m *Mount) keepReloading() {
	t, done := m.c.t, make(chan struct{})
	t.Cleanup(func() { <-done })
	go func() {
		defer close(done)
		for time.Sleep(time.Second); t.Context().Err() == nil; time.Sleep(2 * time.Second) {
			if err := m.Reload(); err != nil {
				t.Error(err)
			}
		}
	}()
}
