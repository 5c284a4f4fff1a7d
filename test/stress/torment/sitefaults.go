package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/varvefs/varve/test/rig/plan"
	"github.com/varvefs/varve/wire"
)

// disturb brings about a failover, a reload and the loss of a disk in turn, with a pause before each.
func (s *site) disturb(ctx context.Context, pause time.Duration) error {
	faults := []func(n int) (string, error){s.failOver, s.reload, s.failOver, s.loseDisk}
	for n := 0; ; n++ {
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(pause):
		}
		began := time.Now()
		what, err := faults[n%len(faults)](n / len(faults))
		if err != nil {
			return fmt.Errorf("%s: %w", what, err)
		}
		say(s.arena.log, "%s; over after %v", what, time.Since(began).Round(100*time.Millisecond))
	}
}

// await waits until ok accepts the cluster's status. Its time limit is only meant to catch hangs.
func (s *site) await(what string, ok func(*wire.Status) bool) error {
	return s.AwaitStatus(s.Hosts[plan.Operator], longest, what, ok)
}

// failOver kills master2 if it leads, and otherwise has master1 hand over.
func (s *site) failOver(int) (string, error) {
	var leader uint64
	err := s.await("a leader and a standby", func(st *wire.Status) bool {
		standby := false
		leader = 0
		for _, m := range st.Masters {
			if standby = standby || m.Role == "standby"; m.Role == "leader" {
				leader = m.ID
			}
		}
		return leader != 0 && standby
	})
	if err != nil {
		return "a failover", err
	}
	if leader == 1 {
		return "master1 has handed over", s.varve(plan.Operator, []string{"master", "handover"})
	}
	s.Unit("master2", "varve-master").Kill()
	err = s.await("master1 leads", func(st *wire.Status) bool {
		return slices.ContainsFunc(st.Masters, func(m wire.MasterStatus) bool { return m.ID == 1 && m.Role == "leader" })
	})
	if err = errors.Join(err, s.StartUnit("master2", "varve-master")); err == nil {
		s.watchUnit("master2", "master")
	}
	return "the leader master2 was killed", err
}

func (s *site) reload(n int) (string, error) {
	dir := mountPoint(longLived + n%(siteMounts-longLived))
	return dir + " was reloaded", s.varve("client", []string{"mount", "--reload", dir})
}

// loseDisk removes all files of a disk, waits for the repair, and puts a new disk in its place.
func (s *site) loseDisk(n int) (string, error) {
	host, dir := s.Hosts[fmt.Sprint("chunk", 1+n%2)], siteDisks[n/2%len(siteDisks)]
	what := fmt.Sprintf("%s has lost %s", host.Name, dir)
	serving := func(want int) func(*wire.Status) bool {
		return func(st *wire.Status) bool {
			n := 0
			for _, server := range st.Servers {
				for _, d := range server.Disks {
					if d.State == "ok" || d.State == "slow" {
						n++
					}
				}
			}
			return n == want && st.Chunks.UnderGoal == 0
		}
	}
	err := s.await("all disks serve, and no copy is missing", serving(2*len(siteDisks)))
	if err == nil {
		err = empty(filepath.Join(host.Root(), dir))
	}
	if err == nil {
		err = s.await("the copies of the disk are replaced", serving(2*len(siteDisks)-1))
	}
	if err == nil {
		err = s.varve(plan.Operator, []string{"disk", "forget", fmt.Sprintf("%s:9422%s", host.Addr, dir)})
	}
	if err == nil { // the store may have made a file before it noticed the loss
		err = empty(filepath.Join(host.Root(), dir))
	}
	if err == nil {
		err = os.WriteFile(filepath.Join(host.Root(), dir, "new-disk"), nil, 0o644)
	}
	if err == nil {
		err = s.await("the new disk serves", serving(2*len(siteDisks)))
	}
	return what, err
}

// empty removes what is in a directory.
func empty(dir string) error {
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		err = errors.Join(err, os.RemoveAll(filepath.Join(dir, e.Name())))
	}
	return err
}
