package operator

import (
	"cmp"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/varvefs/varve/wire"
)

// settleTime is for how long a daemon must be seen to run. The leader shows one that has just ended as it last was, and
// one that fails at each start looks well for a moment.
const settleTime = 3 * time.Second

// verdict says whether any one machine may go down. It may if there are neither obstacles nor waits.
type verdict struct {
	obstacles []string // that no waiting removes
	waits     []string
	notes     []string // what the operator should know if it may
}

// stopCheck decides that from a series of statuses, by fields that masters since 0.6.0 have. It reads no clock.
type stopCheck struct {
	since map[daemonRun]time.Duration // when each was first seen, of those that the last status had
}

// daemonRun is a process of a daemon, as the leader of one epoch sees it.
type daemonRun struct {
	id    string
	pid   int
	epoch uint64
}

// next takes a status that has arrived at the time now.
func (c *stopCheck) next(st *wire.Status, now time.Duration) (v verdict) {
	i := slices.IndexFunc(st.Masters, func(m wire.MasterStatus) bool { return m.Role == "leader" && !m.Down })
	if i < 0 || st.Source != nil {
		c.since = nil
		return verdict{waits: []string{"No leader answers."}}
	}
	if st.Safe == "" {
		return verdict{obstacles: []string{"The leader is too old to say whether data is safe. Go by 'varve status'."}}
	}
	leader := &st.Masters[i]
	v.checkVoters(st, leader)
	v.checkProblems(st)
	v.checkChunks(st)
	unsettled := c.unsettled(st, leader.Epoch, now)
	v.checkHosts(st, len(unsettled) == 0)
	if len(unsettled) > 0 && len(v.waits) == 0 {
		v.wait("Not yet seen to run for %v: %s.", settleTime, someOf(unsettled))
	}
	return v
}

// unsettled names the daemons that are up, and from which the leader has not yet heard settleTime after their first
// appearance here.
func (c *stopCheck) unsettled(st *wire.Status, epoch uint64, now time.Duration) (names []string) {
	before := c.since
	c.since = map[daemonRun]time.Duration{}
	see := func(run daemonRun, name string, silence float64, young bool) {
		first, known := before[run]
		if !known {
			first = now
		}
		c.since[run] = first
		if young || (now-first).Seconds()-silence < settleTime.Seconds() {
			names = append(names, name)
		}
	}
	for i := range st.Masters {
		if m := &st.Masters[i]; !m.Down { // in a container each run has the same pid
			see(daemonRun{fmt.Sprint(m.ID), m.Pid, epoch}, voterName(m), m.Seen, m.UptimeSec < settleTime.Seconds())
		}
	}
	for i := range st.Servers {
		if s := &st.Servers[i]; s.State == "up" {
			see(daemonRun{s.ID, s.Pid, epoch}, "chunkserver "+s.Where(), s.Seen, false)
		}
	}
	return names
}

func (v *verdict) wait(format string, args ...any) {
	v.waits = append(v.waits, fmt.Sprintf(format, args...))
}

// checkVoters requires that all voters keep up, and that a majority with a master remains without any one host.
func (v *verdict) checkVoters(st *wire.Status, leader *wire.MasterStatus) {
	if len(st.Masters) == 1 {
		v.obstacles = append(v.obstacles, "The cluster has a single master, and stops with it. Add a second one and "+
			"a metalogger: see docs/operating/ha.md.")
		return
	}
	for i := range st.Masters {
		switch m := &st.Masters[i]; {
		case m.Down:
			v.wait("No answer from %s.", voterName(m))
		case m.Epoch != leader.Epoch || m.Lag == nil || *m.Lag > 0:
			v.wait("The changelog of %s has not caught up.", voterName(m))
		}
	}
	for i := range st.Masters {
		host, voters, masters := voterHost(&st.Masters[i]), 0, 0
		for k := range st.Masters {
			if m := &st.Masters[k]; voterHost(m) != host {
				voters++
				if m.Role != "metalogger" {
					masters++
				}
			}
		}
		switch {
		case voters <= len(st.Masters)/2:
			v.obstacles = append(v.obstacles, fmt.Sprintf("Without the host %s, %d of %d voters remain, which is no "+
				"majority. Add a voter on another host with 'varve master add'.", host, voters, len(st.Masters)))
			return
		case masters == 0:
			v.obstacles = append(v.obstacles, fmt.Sprintf("Without the host %s, only metaloggers remain, which cannot "+
				"lead. Add a master on another host with 'varve master add'.", host))
			return
		}
	}
}

// unsafeKinds are the problems that bear on safety though their level is not wire.LevelRisk.
var unsafeKinds = []string{
	"old-master", "diverged", "voter-new", "voter-trouble", "counting", "mounts-away", "reconciling",
	"server-unreachable", "server-link",
}

// checkProblems waits for what the leader itself finds unsafe, in its words. A risk of an unknown kind counts.
func (v *verdict) checkProblems(st *wire.Status) {
	for i := range st.Advice {
		switch p := &st.Advice[i]; {
		case p.Kind == "credential-expires": // is no matter of machines
		case p.Kind == "check-memory-limit": // its remedy is a restart with more memory
		case p.Kind == "voter-down": // checkVoters names them
		case p.Level == wire.LevelRisk || slices.Contains(unsafeKinds, p.Kind):
			v.waits = append(v.waits, adviceText(p))
		}
	}
}

// checkChunks waits for the chunkservers and disks that chunks lack. One whose copies were all replaced does not count.
func (v *verdict) checkChunks(st *wire.Status) {
	k := &st.Chunks
	away, opening := absentees(st.Servers)
	if len(opening) > 0 {
		v.wait("Still opening: %s.", someOf(opening))
	}
	if lacking := k.UnderGoal + k.Missing; lacking > 0 && len(away) > 0 {
		v.wait("%d chunks lack copies. Away: %s.", lacking, someOf(away))
	}
	switch {
	case st.Safe == wire.LevelUnknown:
		v.wait("The leader has not yet counted the copies of all chunkservers.")
	case st.Safe == wire.LevelRisk && len(v.waits) == 0:
		v.wait("The leader finds data at risk: see 'varve status'.")
	}
	if k.Missing > 0 {
		v.notes = append(v.notes, fmt.Sprintf("%d chunks are missing already: see 'varve missing'.", k.Missing))
	}
	if len(k.Matrix) > 1 && len(k.Matrix[1]) > 1 && k.Matrix[1][1] > 0 {
		v.notes = append(v.notes, fmt.Sprintf("%d chunks have the goal 1, and cannot be read while their chunkserver "+
			"is down.", k.Matrix[1][1]))
	}
}

// absentees names the chunkservers and disks that should serve, and do not.
func absentees(servers []wire.ServerStatus) (away, opening []string) {
	for i := range servers {
		s := &servers[i]
		if s.State != "up" {
			if s.Drain != wire.DrainRemoved {
				away = append(away, "chunkserver "+s.Where())
			}
			continue
		}
		for k := range s.Disks {
			switch d := &s.Disks[k]; {
			case d.Forgotten || d.Drain == wire.DrainRemoved:
			case d.State == wire.DiskOpening:
				opening = append(opening, fmt.Sprintf("disk %s of %s", d.Path, s.Where()))
			case !serves(*d):
				away = append(away, fmt.Sprintf("disk %s of %s", d.Path, s.Where()))
			}
		}
	}
	return away, opening
}

func serves(d wire.DiskStatus) bool { return d.State == "ok" || d.State == "slow" || d.State == "full" }

// checkHosts requires disks on two hosts. The leader does not know a chunkserver before its first start, so a lack of
// them is an obstacle only in a cluster that has data and has settled.
func (v *verdict) checkHosts(st *wire.Status, settled bool) {
	known, serving := map[string]bool{}, map[string]bool{}
	for i := range st.Servers {
		if s := &st.Servers[i]; s.Drain != wire.DrainRemoved {
			host := cmp.Or(s.Host, s.ID)
			known[host] = true
			if s.State == "up" && slices.ContainsFunc(s.Disks, serves) {
				serving[host] = true
			}
		}
	}
	switch {
	case len(known) == 1 && st.Chunks.Total > 0 && settled:
		v.obstacles = append(v.obstacles, "All chunkservers are on one host, and no file can be read without it. Add "+
			"one on another host.")
	case len(serving) < 2:
		v.wait("Hosts with a working chunkserver: %d, and it takes two.", len(serving))
	case len(serving) == 2:
		v.notes = append(v.notes, "Only two hosts have chunkservers. While one is down, new data is stored "+
			"only on the other.")
	}
}

func voterName(m *wire.MasterStatus) string {
	return fmt.Sprintf("voter %d (%s)", m.ID, cmp.Or(m.Name, m.Raft))
}

func voterHost(m *wire.MasterStatus) string {
	host, _, _ := net.SplitHostPort(m.Raft) // a voter without an address counts as a host of its own
	return cmp.Or(host, voterName(m))
}

// someOf lists the first few names.
func someOf(names []string) string {
	const most = 5
	if len(names) > most {
		return fmt.Sprintf("%s and %d others", strings.Join(names[:most], ", "), len(names)-most)
	}
	return strings.Join(names, ", ")
}
