package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/varvefs/varve/internal/json"
	"github.com/varvefs/varve/test/rig/lan"
	"github.com/varvefs/varve/test/rig/plan"
	"github.com/varvefs/varve/test/rig/process"
	"github.com/varvefs/varve/test/rig/testbed"
)

// With -site, torment's files are one of several jobs (sitejobs.go) on the deployment of test/rig/plan, which a second
// cluster mirrors. Only faults that programs must not notice are injected (sitefaults.go), and no process may keep
// growing (sizes.go).

const (
	siteMounts = 8
	// The mounts with an index below longLived are never restarted, nor are master1, the metalogger and the
	// chunkservers. So a leak in them has the whole run to show.
	longLived  = siteMounts / 2
	secondSite = "siteb"
)

// siteDisks are the disk directories of each chunkserver.
var siteDisks = [...]string{"/var/lib/varve/disk1", "/var/lib/varve/disk2"}

// site is a test cluster with jobs and faults that imitate daily use.
type site struct {
	*plan.Plan
	arena   *arena
	client  *lan.Host
	second  testbed.Cluster // the mirroring cluster, on the host secondSite
	slowest time.Duration   // the longest that a call may take

	mu      sync.Mutex // guards what follows
	watched map[string]watched
	calls   map[string]*callStats // by job
}

// runSite runs torment with -site: it builds the site, runs its jobs and faults, and takes it down.
func (a *arena) runSite(ctx context.Context, o options) (err error) {
	if err := lan.Needs("sqlite3"); err != nil {
		return err
	}
	if o.state, err = makeDir(o.state); err != nil {
		return err
	}
	s := &site{arena: a, slowest: o.slowest, watched: map[string]watched{}, calls: map[string]*callStats{}}
	s.Plan, err = plan.New(plan.Options{Packaging: o.packaging, Binary: o.program, Dir: o.state, Replace: map[string]string{
		`dirs = ["/var/lib/varve/chunks"]`: fmt.Sprintf("dirs = [%q, %q]\nlimit = \"2GiB\"\nsegment-size = \"16MiB\"",
			siteDisks[0], siteDisks[1]),
	}})
	if err != nil {
		return errors.Join(err, os.RemoveAll(o.state))
	}
	defer func() { err = s.takeDown(err) }()
	for _, step := range []func() error{s.start, s.furnish, s.startMirror} {
		if err := step(); err != nil {
			return err
		}
	}
	fmt.Fprintf(a.log, "%s: the site is up; the first seed is %d\n", time.Now().Format(time.DateTime), o.seed)
	return s.live(ctx, o)
}

// start starts the cluster and mounts it.
func (s *site) start() error {
	s.client = s.Hosts["client"] // this process makes the jobs' calls, so the mounts must see its PID
	if err := errors.Join(s.client.SharePIDs(), s.Start()); err != nil {
		return err
	}
	for host, unit := range map[string]string{
		"master1": "master", "master2": "master", "metalogger": "metalogger", "chunk1": "chunkd", "chunk2": "chunkd",
	} {
		s.watchUnit(host, unit)
	}
	for i := range siteMounts {
		name, http := fmt.Sprint("mount", i), fmt.Sprint("127.0.0.1:", 9500+i)
		if err := os.MkdirAll(s.path(i, ""), 0o755); err != nil {
			return err
		}
		// The cache is small, so that it is full long before the second half of the run, in which growth is judged.
		p, err := s.Daemon(s.client, name, "mount", "--foreground", "--cache", "32MiB", "--http", http, mountPoint(i))
		if err == nil {
			err = p.AwaitLog("msg=mounted")
		}
		if err != nil {
			return err
		}
		s.watch(name, watched{host: s.client, Process: p, http: http})
	}
	return nil
}

func mountPoint(i int) string { return fmt.Sprint("/mnt/", i%siteMounts) }

// path is where this process sees a name of the file system on a mount.
func (s *site) path(mount int, name string) string {
	return s.client.Root() + mountPoint(mount) + "/" + name
}

// varve runs tools on a host, one after the other.
func (s *site) varve(host string, commands ...[]string) error {
	for _, args := range commands {
		if _, err := s.Hosts[host].RunFor(longest, s.Program, args...); err != nil {
			return err
		}
	}
	return nil
}

// furnish makes the directories of the jobs, with their quotas, trash and snapshots.
func (s *site) furnish() error {
	for _, dir := range []string{
		"projects/builds", "projects/logs", "projects/db", "projects/papers", "scratch", "home/torment", "home/full",
	} {
		if err := os.MkdirAll(s.path(0, dir), 0o755); err != nil {
			return err
		}
	}
	top := mountPoint(0)
	for _, i := range []int{0, longLived} {
		s.arena.mounts = append(s.arena.mounts, &mount{dir: s.path(i, "home/torment")})
	}
	return errors.Join(
		s.varve("client",
			[]string{"trashtime", "set", "-r", "0", top},
			[]string{"trashtime", "set", "-r", "3m", top + "/projects"},
			[]string{"quota", "set", "--size", "1GiB", "--inodes", "1M", top + "/projects"},
			[]string{"quota", "set", "--size", fmt.Sprint(fullQuota), top + "/home/full"}),
		s.varve(plan.Operator,
			[]string{"snap", "schedule", "varve:/projects", "--every", "1m", "--keep", "3"},
			[]string{"client", "change", "client", "--read-limit", "200MB/s", "--write-limit", "100MB/s", "--ops-limit", "5000"}))
}

// startMirror starts the second cluster, and has it mirror /projects.
func (s *site) startMirror() error {
	hosts, err := os.ReadFile(s.client.Root() + "/etc/hosts")
	if err != nil {
		return err
	}
	h, err := s.AddHost(secondSite, "10.77.0.41", map[string]string{"/etc/hosts": string(hosts)})
	if err != nil {
		return err
	}
	s.second.Dir = filepath.Join(s.Dir, "second")
	credential := filepath.Join(s.Dir, "mirror.credential")
	s.Env = []string{"VARVE_CHUNKD_SEGMENT_SIZE=16MiB"}
	up, err := s.Daemon(h, secondSite, "up", "--dir", s.second.Dir, "--servers", "1", "--goal", "1", "--limit", "2GiB")
	if s.Env = nil; err != nil {
		return err
	}
	err = errors.Join(up.AwaitLog("Ctrl-C stops it."),
		s.varve(plan.Operator, []string{"client", "add", "mirror", "--path", "/projects", "--mirror", "--out", credential}))
	if err == nil {
		err = s.varve(secondSite, s.mirror("add", "varve:/projects", "--from", credential, "--every", "10s", "--keep", "5"))
	}
	if err != nil {
		return err
	}
	var ports struct {
		HTTP string `json:"http"`
	}
	text, err := os.ReadFile(filepath.Join(s.second.Dir, "ports.json"))
	if err = errors.Join(err, json.Unmarshal(text, &ports)); err != nil {
		return err
	}
	s.watch(secondSite, watched{host: h, Process: up, http: ports.HTTP})
	service, err := s.Daemon(h, "mirror", s.mirror("run")...)
	s.watch("mirror", watched{host: h, Process: service})
	return err
}

// mirror is a command line of 'varve mirror' at the second site.
func (s *site) mirror(args ...string) []string {
	return append(append([]string{"mirror"}, args...), "--config", s.second.Config())
}

// live runs jobs and faults until the time is over or something is wrong, and then judges the site.
func (s *site) live(ctx context.Context, o options) error {
	a, sizes := s.arena, history{}
	running, stop := context.WithTimeout(ctx, o.length)
	defer stop()
	work := []func() error{
		func() error { a.run(running, o.seed, 1); return nil },
		func() error { return s.disturb(running, min(o.every, o.length/8)) },
		func() error { s.sample(running, o.length/sampleCount, sizes); return nil },
	}
	for _, j := range s.jobs() {
		work = append(work, func() error { return j.run(running) })
	}
	go a.progress(running)
	ends := make(chan error, len(work))
	for _, do := range work {
		go func() { ends <- do() }()
	}
	var errs []error
	for range work {
		err := s.awaitEnd(running, ends)
		if errs = append(errs, err); err == errHangs {
			return errors.Join(errs...)
		}
		stop()
	}
	fmt.Fprintln(a.log, a.summary())
	s.calls["torment"] = &callStats{int(a.doneSteps.Load()), time.Duration(a.slowest.Load()), "a step"}
	errs = append(errs, s.judgeCalls(a.log), sizes.judge(a.log, o.length >= levelAfter),
		os.WriteFile(filepath.Join(s.Dir, "sizes.log"), sizes.dump(), 0o644))
	if a.differences() > 0 {
		errs = append(errs, errFound)
	}
	if err := errors.Join(errs...); err != nil || ctx.Err() != nil {
		return err
	}
	return s.varve(secondSite, s.mirror("sync", "varve:/projects"), s.mirror("verify", "varve:/projects"))
}

// awaitEnd returns the next result from ends, or errHangs if none has come long after running has ended.
func (s *site) awaitEnd(running context.Context, ends <-chan error) error {
	select {
	case err := <-ends:
		return err
	case <-running.Done():
	}
	select {
	case err := <-ends:
		return err
	case <-time.After(longest):
		s.mu.Lock()
		defer s.mu.Unlock()
		for i := range siteMounts {
			dumpWorkers(s.watched[fmt.Sprint("mount", i)].Process)
		}
		time.Sleep(time.Second) // lets the workers log their goroutines
		return errHangs
	}
}

// takeDown switches the hosts off and removes their files. After a failure the logs stay.
func (s *site) takeDown(err error) error {
	s.Close()
	if err == nil {
		return os.RemoveAll(s.Dir)
	}
	names, _ := filepath.Glob(filepath.Join(s.Dir, "*"))
	for _, name := range names {
		if filepath.Ext(name) != ".log" {
			err = errors.Join(err, os.RemoveAll(name))
		}
	}
	return errors.Join(err, fmt.Errorf("the logs of the site are in %s", s.Dir))
}

// watched is a daemon whose memory, descriptors and goroutines are sampled, as are its children's.
type watched struct {
	host *lan.Host
	*process.Process
	http string // address of its metrics, or of its worker's or master's; "" if none
	// collects says that its garbage is collected at each sample, so that the resident size holds at most one interval's.
	// A chunkserver's pool of buffers counts as live heap, which leaves room for as much garbage again, and how much of
	// that room is used follows the machine's speed. The second site's chunkserver is not collected.
	collects bool
}

func (s *site) watch(name string, w watched) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.watched[name] = w
}

func (s *site) watchUnit(host, role string) {
	port := map[string]string{"master": "9425", "metalogger": "9427", "chunkd": "9428"}[role]
	s.watch(host, watched{s.Hosts[host], s.Unit(host, "varve-"+role), "127.0.0.1:" + port, role == "chunkd"})
}

// say logs an event of the run.
func say(log io.Writer, format string, args ...any) {
	fmt.Fprintf(log, "%s: %s\n", time.Now().Format(time.DateTime), fmt.Sprintf(format, args...))
}
