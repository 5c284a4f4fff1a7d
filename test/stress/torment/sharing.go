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

// limitedDir has the quota that some rows exceed, on a cluster of the arena's own.
const limitedDir = "limited"

// namesWorkload is that of package names. It shares a directory instead of a file.
const namesWorkload = "names"

const allWorkloads = shared.Workloads + "," + namesWorkload

// makeDirs makes limitedDir and hostsDir.
func (a *arena) makeDirs(c *testbed.Cluster) error {
	dir := filepath.Join(a.mounts[0].dir, limitedDir)
	if err := errors.Join(os.Mkdir(dir, 0o755), os.Mkdir(filepath.Join(a.mounts[0].dir, hostsDir), 0o755)); err != nil {
		return err
	}
	_, err := c.Tool(nil, "quota", "set", "--length", fmt.Sprint(int64(calls.QuotaLength)), dir)
	return errors.Join(err, syncDir(a.mounts[0].dir))
}

// share tests one file after the other with calls on all mounts at once, until the time is over or enough was found.
func (a *arena) share(ctx context.Context, workload string, seed uint64) {
	for ; ctx.Err() == nil && a.differences() < enough; seed++ {
		a.shareFile(workload, seed)
	}
}

// shareFile counts as one step: daemons are killed and mounts reloaded meanwhile, but no mount is killed.
func (a *arena) shareFile(workload string, seed uint64) {
	a.names.RLock()
	defer a.names.RUnlock()
	dir, rows := "", a.rows.Without(calls.Quota)
	if a.mounts[0].c != nil && seed%5 < 2 {
		dir, rows = limitedDir, a.rows
	}
	places := a.places(filepath.Join(dir, fmt.Sprint(workload, "-", seed)))
	defer a.deadline(fmt.Sprintf("%s, seed %d", workload, seed)).Stop()
	run := func() (int, error) { return shared.Run(workload, places, rows, seed) }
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

// deadline has watch report a hang, unless the timer is stopped.
func (a *arena) deadline(what string) *time.Timer {
	return time.AfterFunc(longest, func() { a.overdue.Store(&what) })
}
