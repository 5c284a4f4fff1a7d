package system

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/varvefs/varve/test/rig/seeds"
)

// snapReaders is set by "make snap-readers".
var snapReaders = os.Getenv("VARVE_SNAP_READERS") != ""

// relay has mounts write numbered files in turn, each in a directory of its own. Few of them are synced.
type relay struct {
	tops []string
	last atomic.Int64 // number of the last file written
}

func relayFile(top string, n int64) (path string, text []byte) {
	return fmt.Sprintf("%s/turn%d/%d", top, n%2, n), bytes.Repeat(fmt.Appendln(nil, n), 100)
}

// relayKept is how many of the files exist at a time.
const relayKept = 50

func (r *relay) run(ctx context.Context) (err error) {
	for n := int64(1); err == nil && ctx.Err() == nil; n++ {
		path, text := relayFile(r.tops[n%2], n)
		var f *os.File
		if f, err = os.Create(path); err != nil {
			break
		}
		if _, err = f.Write(text); err == nil && n%7 == 0 {
			err = f.Sync()
		}
		r.last.Store(n)
		if old, _ := relayFile(r.tops[n%2], n-relayKept); n > relayKept {
			err = errors.Join(err, os.Remove(old))
		}
		err = errors.Join(err, f.Close())
		// Without a pause the loop would take a whole processor.
		time.Sleep(time.Duration(seeds.Count(15, 2)) * time.Millisecond)
	}
	return err
}

// checkRelay checks that a snapshot has the relay's files of one moment, when the last file written had a number
// between from and to.
func checkRelay(top string, from, to int64) error {
	names, _ := filepath.Glob(top + "/turn?/*")
	var last int64
	for _, name := range names {
		n, _ := strconv.ParseInt(filepath.Base(name), 10, 64)
		last = max(last, n)
	}
	if last < from || last > to+1 || len(names) > relayKept+1 {
		return fmt.Errorf("%s has %d files up to %d, and was taken between %d and %d", top, len(names), last, from, to)
	}
	for n := last; n > max(0, last-relayKept); n-- {
		path, text := relayFile(top, n)
		got, err := os.ReadFile(path)
		if unwritten := n == last && n > from && len(got) == 0; err != nil || !unwritten && !bytes.Equal(got, text) {
			return errors.Join(err, fmt.Errorf("%s has %.20q, and the last file is %d", path, got, last))
		}
	}
	return nil
}

// postgres is a database, with its socket and log in a directory of their own.
type postgres struct {
	c                 *cluster
	bin, data, socket string
}

func newPostgres(c *cluster, data string) *postgres {
	programs, _ := filepath.Glob("/usr/lib/postgresql/*/bin/pg_amcheck")
	if len(programs) == 0 {
		c.t.Fatal("PostgreSQL is not installed")
	}
	p := &postgres{c, filepath.Dir(programs[0]), data, c.t.TempDir()}
	c.sh(fmt.Sprintf(`chmod 755 $M/.. $M/../..; install -d -o postgres -m 700 %s %s`, data, p.socket))
	c.t.Cleanup(func() { _ = p.command(`pg_ctl stop -m immediate`).Run() }) // it may have been stopped
	return p
}

func (p *postgres) command(script string) *exec.Cmd {
	const begin = `begin() { pg_ctl start -s -w -t 600 -l $PGHOST/log -o "-k $PGHOST -h '' $*" || ! tail $PGHOST/log; }; `
	cmd := exec.Command("setpriv", "--reuid=postgres", "--regid=postgres", "--clear-groups", "bash", "-ec", begin+script)
	cmd.Dir, cmd.Env = "/", []string{"PATH=" + p.bin + ":/usr/bin:/bin", "PGDATA=" + p.data, "PGHOST=" + p.socket}
	return cmd
}

func (p *postgres) run(script string) string {
	p.c.t.Helper()
	out, err := p.command(script).CombinedOutput()
	if err != nil {
		p.c.t.Fatalf("%s: %v\n%s", script, err, out)
	}
	return strings.TrimSpace(string(out))
}

func (p *postgres) transactions() int {
	n, err := strconv.Atoi(p.run(`psql -Atc 'select count(*) from pgbench_history'`))
	p.c.must(err)
	return n
}

// checkCopy starts PostgreSQL on a copy of dir, which must be consistent and have at least committed transactions.
func (p *postgres) checkCopy(dir string, committed int) {
	p.run(`find $PGDATA -mindepth 1 -delete; cp -a ` + dir + `/. $PGDATA; rm $PGDATA/postmaster.pid; begin -F
		pg_amcheck --install-missing --heapallindexed --parent-check postgres
		[ "$(psql -At <<< 'select sum(abalance) from pgbench_accounts union select sum(tbalance) from pgbench_tellers
			union select sum(bbalance) from pgbench_branches union select sum(delta) from pgbench_history' | wc -l)" = 1 ]`)
	if n := p.transactions(); n < committed {
		p.c.t.Errorf("%s has %d transactions, and %d were committed before", dir, n, committed)
	}
	p.run(`pg_ctl stop -t 600; pg_checksums --check`)
}

// snapsUnderFailovers takes numbered snapshots of $M/s while a relay writes, and checks the relay's files in each. The
// leader is killed during every third snapshot. before is called before each.
func snapsUnderFailovers(c *cluster, count int, before func()) (snapDir string) {
	c.sh(`mkdir -p $M/s/turn0 $M/s/turn1`)
	r := &relay{tops: []string{c.mnt + "/s", c.second() + "/s"}}
	ctx, stop := context.WithCancel(c.t.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer stop()
	running.Go(func() {
		if err := r.run(ctx); err != nil {
			c.t.Error(err)
		}
	})
	from, to := make([]int64, count), make([]int64, count)
	for i := range count {
		lead, enough := c.awaitWhole(), r.last.Load()+relayKept/2
		c.until(time.Minute, "the relay goes on", func() bool { return r.last.Load() >= enough })
		before()
		var killer sync.WaitGroup
		if i%3 == 1 {
			killer.Go(func() {
				time.Sleep(time.Duration(10+i*7%90) * time.Millisecond) // so that the kill hits various steps
				_ = syscall.Kill(lead.Pid, syscall.SIGKILL)
			})
		}
		from[i] = r.last.Load()
		c.varve("snap", "create", r.tops[i%2], strconv.Itoa(i))
		to[i] = r.last.Load()
		killer.Wait()
	}
	stop()
	for i := range count {
		c.must(checkRelay(fmt.Sprintf("%s/.snapshot/%d", r.tops[i/2%2], i), from[i], to[i]))
	}
	c.t.Logf("%d snapshots, %d files, epoch %d", count, r.last.Load(), c.awaitWhole().Epoch)
	return r.tops[1] + "/.snapshot/"
}

func TestSnapsOfTwoWriters(t *testing.T) {
	snapsUnderFailovers(start(t, "--ha"), rounds(3, 30), func() {})
}

func TestSnapsOfPostgreSQL(t *testing.T) {
	if !snapReaders {
		t.Skip("make snap-readers runs it")
	}
	c := start(t, "--ha")
	living, copied := newPostgres(c, c.mnt+"/s/pg"), newPostgres(c, t.TempDir())
	living.run(`initdb --data-checksums --no-sync --wal-segsize=1; begin -B 2MB --min_wal_size=2MB --max_wal_size=8MB
		pgbench -i -q -s 1`)
	load, err := c.Background(nil, "pgbench", living.command(`exec pgbench -n -c 4 -T 86400`))
	c.must(err)
	defer load.Kill()
	var committed []int
	snapDir := snapsUnderFailovers(c, rounds(30, 30), func() {
		before := living.transactions()
		time.Sleep(2 * time.Second)
		c.until(time.Minute, "pgbench goes on", func() bool { return living.transactions() > before })
		committed = append(committed, living.transactions())
	})
	living.run(`pg_ctl stop -t 600`)
	for i, n := range committed {
		copied.checkCopy(fmt.Sprint(snapDir, i, "/pg"), n)
	}
	t.Logf("transactions: %v", committed)
}
