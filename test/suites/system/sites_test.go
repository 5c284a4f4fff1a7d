package system

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/varvefs/varve/internal/json"
	"github.com/varvefs/varve/test/rig/latency"
	"github.com/varvefs/varve/test/rig/process"
	"github.com/varvefs/varve/test/rig/testbed"
	"github.com/varvefs/varve/wire"
)

// siteHost is a host with a cluster of its own, which it mounts on /mnt/NAME.
type siteHost struct {
	machine
	work string // where the scripts of both sites begin
}

// sites are the two sites A and B of the manual's pages on mirrors.
type sites struct{ a, b siteHost }

func newSites(t *testing.T) sites {
	c, work := newCluster(t), t.TempDir()
	return sites{c.site("a", work), c.site("b", work)}
}

// site starts a cluster of its own on one host.
func (c *cluster) site(name, work string) siteHost {
	s := siteHost{c.machine(name, "10.77.2.", name, ""), work}
	s.run(fmt.Sprintf(`rm /etc/varve/cluster.key
			printf '[cluster]\nmasters = ["%[1]s:9421"]\n[chunkd]\nlimit = "4GiB"\nmasters = ["%[1]s:9420"]\n' > /etc/varve/varve.toml
			varve init`, s.Addr))
	s.boot()
	s.run(`varve goal set 1 $M`)
	return s
}

func (s siteHost) boot() {
	s.daemon("master")
	s.daemon("chunkd")
	s.await(1)
	s.c.must(s.c.Mount(s.Host, "/mnt/"+s.Name))
}

// siteWords are for the scripts of sites. refused wants a command to fail with a text, and pg runs a script as
// postgres.
const siteWords = shellWords + `scp() { :; }; systemctl() { :; }
refused() { local said; if said=$("${@:2}" 2>&1 >/dev/null) || [[ $said != *$1* ]]; then echo "not refused: $*: $said"; exit 1; fi; }
pg() { (cd /; PATH=$(ls -d /usr/lib/postgresql/*/bin | tail -1):$PATH PGDATA=$P/pg PGHOST=/run/pg \
	setpriv --reuid=postgres --regid=postgres --clear-groups bash -ec "$1"); }
`

// bash returns the arguments for a script, in which $M is the mount and $P the mirrored directory.
func (s siteHost) bash(script string) []string {
	begin := fmt.Sprintf("varve() { %q \"$@\"; }; M=/mnt/%s; P=$M/projects; cd %q\n", program, s.Name, s.work)
	return []string{"-euo", "pipefail", "-c", siteWords + begin + script}
}

func (s siteHost) run(script string) string {
	s.t.Helper()
	out, err := s.RunFor(latency.Bound(5*time.Minute), "bash", s.bash(script)...)
	if err != nil {
		s.t.Fatalf("at %s: %s\n%s", s.Name, script, out)
	}
	return out
}

func (s siteHost) service(log string) *process.Process {
	p, err := s.c.Daemon(s.Host, log, "mirror", "run")
	s.c.must(err)
	return p
}

func (s siteHost) awaitMirror(what string, ok func(*wire.Mirror) bool) (m *wire.Mirror) {
	s.t.Helper()
	s.c.until(3*time.Minute, what, func() bool {
		time.Sleep(200 * time.Millisecond) // each poll starts a process
		m = new(wire.Mirror)
		s.c.must(json.Unmarshal([]byte(s.run(`varve mirror status --json varve:/projects`)), m))
		return ok(m)
	})
	return m
}

// follow runs the commands under a heading of the manual, at site A unless a comment says otherwise.
func (s sites) follow(page, heading string) {
	t := s.a.t
	t.Helper()
	_, section, _ := strings.Cut(readText(t, testbed.Source+"/docs/operating/"+page), "\n## "+heading+"\n")
	section, _, _ = strings.Cut(section, "\n## ")
	blocks := strings.Split(section, "```sh\n")[1:]
	if len(blocks) == 0 {
		t.Fatalf("%s has no commands under %q", page, heading)
	}
	begin, said := time.Now(), ""
	for _, block := range blocks {
		block, _, _ = strings.Cut(block, "```")
		for part := range strings.SplitSeq("A\n"+block, "# at ") {
			if script := strings.TrimSpace(part[1:]); script != "" {
				said += map[byte]siteHost{'A': s.a, 'B': s.b}[part[0]].run(script)
			}
		}
	}
	t.Logf("%s, in %v:\n%s", heading, time.Since(begin).Round(time.Millisecond), said)
}

// same has rsync compare site B's mirrored directory with site A's, or with its subdirectory atA.
func (s sites) same(atA string) {
	s.a.t.Helper()
	s.a.run(`printf '[p]\npath = %s\nuid = 0\ngid = 0\nuse chroot = yes\nreverse lookup = no\n' $P > /etc/rsyncd.conf
		rsync --daemon < /dev/null # a second one just ends
		until rsync 127.0.0.1::; do sleep 0.1; done`)
	if out := s.b.run(fmt.Sprintf(`rsync -naHAXci --numeric-ids --delete %s::p/%s/ $P/`, s.a.Addr, atA)); out != "" {
		s.a.t.Fatalf("the sites differ:\n%s", out)
	}
}

const (
	startPostgres = `install -d -o postgres /run/pg; rm -f $P/pg/postmaster.pid
		pg "pg_ctl start -s -w -t 600 -l /run/pg/log -o \"-k /run/pg -h '' -B 2MB --min_wal_size=2MB --max_wal_size=8MB\""
	`
	countTransactions = `pg "psql -Atc 'select count(*) from pgbench_history'"`
	changeGitAndImage = `cd $P/git; date +%N | tee -a README.md > /run/new; git -c user.name=a -c user.email=a@b commit -qam more
		debugfs -w -R "write /run/new $(cat /run/new)" $P/disk.img
	`
	checkPrograms = `git -C $P/git fsck --full --strict; e2fsck -fn $P/disk.img
		pg 'pg_amcheck --install-missing --heapallindexed --parent-check postgres'
		[ $(pg "psql -Atc 'select sum(abalance) from pgbench_accounts union select sum(tbalance) from pgbench_tellers
			union select sum(bbalance) from pgbench_branches union select sum(delta) from pgbench_history'" | wc -l) = 1 ]
	`
)

func (s siteHost) transactions() (n int) {
	_, err := fmt.Sscan(s.run(countTransactions), &n)
	s.c.must(err)
	return n
}

func TestTwoSites(t *testing.T) {
	if os.Getenv("VARVE_TWO_SITES") == "" {
		t.Skip("make two-sites runs it")
	}
	needTool(t, "git", "rsync", "mkfs.ext4", "pgbench")
	s := newSites(t)
	a, b, c := s.a, s.b, s.a.c
	c.must(c.LAN.Delay(b.Host, 50*time.Millisecond))
	here, err := os.Getwd()
	c.must(err)
	a.run(`mkdir $P; git clone -q --depth 1 file://` + here + "/" + testbed.Source + ` $P/git
		mkfs.ext4 -q -d $P/git/master $P/disk.img 1G; ln $P/disk.img $P/linked.img; install -d -o postgres -m 700 $P/pg
		pg 'initdb --data-checksums --no-sync --wal-segsize=1'; ` + startPostgres + `pg 'pgbench -i -q -s 1'`)
	_, err = c.Background(a.Host, "pgbench", exec.Command("bash", a.bash(`pg 'pgbench -n -c 4 -R 100 -T 86400'`)...))
	c.must(err)

	s.follow("mirrors.md", "Set it up")
	service := b.service("service")
	b.awaitMirror("the first copy arrives", func(m *wire.Mirror) bool { return m.Newest != nil })
	var committed int
	for range 3 {
		a.run(changeGitAndImage)
		committed = a.transactions()
		t.Log(b.run(`varve mirror sync $P`))
	}
	s.same(".snapshot/" + strings.TrimSpace(a.run(`ls $P/.snapshot | tail -1`)))
	s.follow("mirrors.md", "Verify")
	s.follow("backups.md", "A mirror")

	a.run(`head -c 30M /dev/urandom > $P/late; sync $P/late; md5sum < $P/late > late.sum`)
	b.run(`varve mirror set $P --every 1s --limit 1MB/s`)
	b.awaitMirror("a snapshot has arrived in part", func(m *wire.Mirror) bool {
		return m.Receipt != nil && m.Progress != nil && m.Progress.Done > 0
	})
	t.Log(b.run(`varve mirror status`))
	a.PowerOff()
	s.follow("mirrors.md", "The first site is lost")
	b.run(`test ! -e $P/late; ` + startPostgres + checkPrograms)
	if n := b.transactions(); n < committed || committed == 0 {
		t.Errorf("B has %d transactions, and %d were committed before its snapshot", n, committed)
	}
	b.run(changeGitAndImage + `pg 'pgbench -n -c 4 -t 50'`)

	c.must(a.PowerOn())
	a.boot()
	s.follow("mirrors.md", "The way back")
	a.run(`test ! -e $P/late; md5sum < "$(ls $P/.snapshot/*/late | tail -1)" | cmp - late.sum`)
	b.run(changeGitAndImage + `pg 'pgbench -n -c 4 -t 50'`)
	committed = b.transactions()
	b.run(`pg 'pg_ctl stop -t 600'`)
	s.follow("mirrors.md", "Switch sites")
	s.same(".")
	a.run(startPostgres + checkPrograms)
	if n := a.transactions(); n != committed {
		t.Errorf("A has %d transactions of %d", n, committed)
	}
	a.run(changeGitAndImage + `pg 'pg_ctl stop -t 600; pg_checksums --check'`)
	b.run(`varve mirror sync $P`)
	s.same(".")
	t.Log(committed, " transactions\n", service.Log(), c.sh(fmt.Sprintf("grep VmHWM /proc/%d/status", service.Pid())))
}
