package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/varvefs/varve/test/rig/testbed"
	"github.com/varvefs/varve/test/stress/calls"
	"github.com/varvefs/varve/test/stress/torment/shared"
)

// limitedDir is the directory with the quota that rows with calls.Quota exceed. Only torment's own cluster has it.
const limitedDir = "limited"

// namesWorkload selects the workload of test/stress/names, which shares a directory instead of a file.
const namesWorkload = "names"

const allWorkloads = shared.Workloads + "," + namesWorkload

// makeDirs creates limitedDir, with its quota, and hostsDir.
func (a *arena) makeDirs(c *testbed.Cluster) error {
	dir := filepath.Join(a.mounts[0].dir, limitedDir)
	if err := errors.Join(os.Mkdir(dir, 0o755), os.Mkdir(filepath.Join(a.mounts[0].dir, hostsDir), 0o755)); err != nil {
		return err
	}
	_, err := c.Tool(nil, "quota", "set", "--length", fmt.Sprint(int64(calls.QuotaLength)), dir)
	return errors.Join(err, syncDir(a.mounts[0].dir))
}

// share runs a workload on one shared file after another, until ctx ends or too many differences were found.
func (a *arena) share(ctx context.Context, workload string, seed uint64) {
	for ; ctx.Err() == nil && a.differences() < enough; seed++ {
		a.shareFile(workload, seed)
	}
}

// shareFile runs a workload on one file that all mounts use at once. Daemons may be killed and mounts reloaded
// meanwhile, but no mount is killed.
func (a *arena) shareFile(workload string, seed uint64) {
	a.names.RLock()
	defer a.names.RUnlock()
	dir, rows := "", a.rows.Without(calls.Quota)
	if a.mounts[0].c != nil && seed%5 < 2 {
		dir, rows = limitedDir, a.rows
	}
	places := a.places(filepath.Join(dir, fmt.Sprint(workload, "-", seed)))
	deadline := a.deadline(fmt.Sprintf("%s, seed %d", workload, seed))
	defer deadline.Stop()
	run := func() (int, error) {
		return shared.Run(workload, places, rows, seed, func() { deadline.Reset(longest) })
	}
	if workload == namesWorkload {
		run = func() (int, error) { return a.paths.Round(places, seed) }
	}
	n, err := run()
	for _, m := range a.mounts {
		m.count(workload)
	}
	if err != nil && !a.hung.Load() {
		a.tell(err.Error())
	}
	a.sharedFiles.Add(1)
	a.sharedCalls.Add(int64(n))
}

// deadline starts a timer that makes arena.watch report a hang, unless the caller stops or resets it in time.
func (a *arena) deadline(what string) *time.Timer {
	return time.AfterFunc(longest, func() { a.overdue.Store(&what) })
}
