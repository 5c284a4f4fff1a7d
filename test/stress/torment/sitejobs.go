package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"hash/fnv"
	"io"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/varvefs/varve/chunk"
)

// job is a program of the site, which works in rounds. After its first failure its calls do nothing.
type job struct {
	*site
	name  string
	pause time.Duration // between rounds
	round func(j *job, n int)
	err   error
}

func (s *site) jobs() []*job {
	return []*job{
		{site: s, name: "builds", pause: time.Second / 2, round: (*job).build},
		{site: s, name: "logs", pause: time.Second / 2, round: (*job).appendLog},
		{site: s, name: "database", pause: time.Second / 2, round: (*job).transfer},
		{site: s, name: "checkpoints", pause: 3 * time.Second, round: (*job).checkpoint},
		{site: s, name: "quota", pause: 3 * time.Second, round: (*job).fillQuota},
		{site: s, name: "history", pause: 3 * time.Second, round: (*job).lookBack},
	}
}

func (j *job) run(ctx context.Context) error {
	for n := 0; ctx.Err() == nil; n++ {
		if j.round(j, n); j.err != nil {
			return fmt.Errorf("%s, round %d, at %s: %w", j.name, n, time.Now().Format(time.TimeOnly), j.err)
		}
		time.Sleep(j.pause)
	}
	return nil
}

// call runs and times do, which is a few system calls on one file or a short program. It does nothing after a failure.
func (j *job) call(what string, do func() error) {
	if j.err == nil {
		began := time.Now()
		j.err = do()
		j.noteCall(j.name, what, time.Since(began))
	}
}

// together runs a part of a round on several mounts at once.
func (j *job) together(mounts int, part func(j *job, on int)) {
	parts, errs := make([]job, mounts), []error{}
	var all sync.WaitGroup
	for on := range parts {
		parts[on] = *j
		all.Go(func() { part(&parts[on], on) })
	}
	all.Wait()
	for i := range parts {
		errs = append(errs, parts[i].err)
	}
	if j.err == nil {
		j.err = errors.Join(errs...)
	}
}

// content returns from 1 to most pseudo-random bytes, which depend only on name.
func content(name string, most int) []byte {
	h := fnv.New64()
	_, _ = h.Write([]byte(name)) // a hash never fails
	var seed [32]byte
	copy(seed[:], h.Sum(nil))
	b := make([]byte, 1+h.Sum64()%uint64(most))
	_, _ = rand.NewChaCha8(seed).Read(b)
	return b
}

func (j *job) write(on int, name string, data []byte) {
	j.call("a write", func() error { return os.WriteFile(j.path(on, name), data, 0o644) })
}

func (j *job) read(on int, name string) (data []byte) {
	j.call("a read", func() (err error) { data, err = os.ReadFile(j.path(on, name)); return err })
	return data
}

// expect reads a file, which must have these bytes.
func (j *job) expect(on int, name string, want []byte) {
	if got := j.read(on, name); j.err == nil && !bytes.Equal(got, want) {
		j.err = fmt.Errorf("WRONG BYTES: %s has %d, which are not the %d that were written", j.path(on, name), len(got), len(want))
	}
}

func (j *job) rename(on int, from, to string) {
	j.call("a rename", func() error { return os.Rename(j.path(on, from), j.path(on, to)) })
}

func (j *job) remove(on int, name string) {
	j.call("a removal", func() error { return os.Remove(j.path(on, name)) })
}

// tool runs a command of varve on the client.
func (j *job) tool(args ...string) {
	j.call("varve "+args[0], func() error { return j.varve("client", args) })
}

// update opens a file, changes it and syncs it.
func (j *job) update(on int, name string, flags int, change func(*os.File)) {
	var f *os.File
	j.call("an open", func() (err error) { f, err = os.OpenFile(j.path(on, name), os.O_CREATE|flags, 0o644); return err })
	if f != nil {
		change(f)
		j.call("an fsync", f.Sync)
		j.err = errors.Join(j.err, f.Close())
	}
}

// build imitates a software build: one mount writes sources, three compile them, and another reads the objects and
// removes all files into the trash.
func (j *job) build(n int) {
	const sources, compilers = 36, 3
	dir := fmt.Sprint("projects/builds/", n)
	source, object := func(i int) string { return fmt.Sprint(dir, "/", i, ".c") }, func(i int) string { return fmt.Sprint(dir, "/", i, ".o") }
	j.call("a mkdir", func() error { return os.Mkdir(j.path(n, dir), 0o755) })
	for i := range sources {
		j.write(n, source(i), content(source(i), 8<<10))
	}
	j.together(compilers, func(j *job, k int) {
		for i, on := k, n+1+k; i < sources; i += compilers {
			j.expect(on, source(i), content(source(i), 8<<10))
			j.write(on, object(i)+".tmp", content(object(i), 32<<10))
			j.rename(on, object(i)+".tmp", object(i))
		}
	})
	linker := n + 1 + compilers
	j.call("a listing", func() error {
		list, err := os.ReadDir(j.path(linker, dir))
		if err == nil && len(list) != 2*sources {
			err = fmt.Errorf("%s has %d names in place of %d", j.path(linker, dir), len(list), 2*sources)
		}
		return err
	})
	for i := range sources {
		j.expect(linker, object(i), content(object(i), 32<<10))
		j.remove(linker, object(i))
		j.remove(linker, source(i))
	}
	j.remove(linker, dir)
}

// appendLog has all mounts append to one log, which one of them reads, and now and then rotates.
func (j *job) appendLog(n int) {
	const name, lines, rotateAfter = "projects/logs/log", 10, 20
	line := func(on, i int) string { return fmt.Sprintf("%d %d %x\n", on, i, content(fmt.Sprint(on, " ", i), 60)) }
	j.together(siteMounts, func(j *job, on int) {
		j.update(on, name, os.O_WRONLY|os.O_APPEND, func(f *os.File) {
			for i := range lines {
				j.call("an append", func() error { _, err := f.WriteString(line(on, n*lines+i)); return err })
			}
		})
	})
	first := n / rotateAfter * rotateAfter * lines
	var seen [siteMounts]int
	for got := range strings.Lines(string(j.read(n, name))) {
		on := int(got[0]-'0') % siteMounts
		if want := line(on, first+seen[on]); got != want {
			j.err = fmt.Errorf("WRONG BYTES: the log has %q in place of %q", got, want)
			return
		}
		seen[on]++
	}
	if want := (n+1)*lines - first; j.err == nil && slices.ContainsFunc(seen[:], func(got int) bool { return got != want }) {
		j.err = fmt.Errorf("WRONG BYTES: the log has %v lines of the mounts in place of %d each", seen, want)
	}
	if n%rotateAfter == rotateAfter-1 {
		j.rename(n, name, name+".1")
	}
}

// transfer has two mounts move money between the accounts of an SQLite database, and a third check the books.
func (j *job) transfer(n int) {
	sql := func(j *job, on int, text, want string) {
		j.call("a transaction", func() error {
			got, err := j.client.RunFor(longest, "sqlite3", "-bail", "-cmd", ".timeout 170000", mountPoint(on)+"/projects/db/bank", text)
			if got = strings.Join(strings.Fields(got), " "); err == nil && got != want {
				err = fmt.Errorf("WRONG BYTES: %q gives %q in place of %q", text, got, want)
			}
			return err
		})
	}
	if n == 0 {
		sql(j, 0, `create table account(id integer primary key, money, note); create table count(n); insert into count values(0);
			with recursive ids(id) as (values(0) union select id+1 from ids where id < 999)
			insert into account select id, 100, randomblob(500) from ids`, "")
	}
	j.together(2, func(j *job, k int) {
		sql(j, n+k*longLived, fmt.Sprintf(`begin immediate; update account set money = money - 7 where id %% 100 = %d;
			update account set money = money + 7, note = randomblob(500) where id %% 100 = %d;
			update count set n = n + 1; commit`, (n+k)%100, n*7%100), "")
	})
	sql(j, n+1, "select sum(money) from account; select n from count; pragma integrity_check", fmt.Sprint("100000 ", 2*n+2, " ok"))
}

// checkpoint has all mounts write their parts of one file, and read those of their neighbours.
func (j *job) checkpoint(n int) {
	const name, pieces, size = "scratch/checkpoint", 4, 256 << 10
	each := func(j *job, of int, what string, do func(want []byte, off int64) error) {
		for i := range pieces {
			j.call(what, func() error { return do(content(fmt.Sprint(n, " ", of, " ", i), size), int64(of*chunk.Size+i*size)) })
		}
	}
	j.together(siteMounts, func(j *job, on int) {
		j.update(on, name+".new", os.O_WRONLY, func(f *os.File) {
			each(j, on, "a write", func(data []byte, off int64) error { _, err := f.WriteAt(data, off); return err })
		})
	})
	j.rename(n, name+".new", name)
	j.together(siteMounts, func(j *job, on int) {
		each(j, (on+1)%siteMounts, "a read", func(want []byte, off int64) error {
			f, err := os.Open(j.path(on, name))
			if err != nil {
				return err
			}
			got := make([]byte, len(want))
			if _, err = f.ReadAt(got, off); err == nil && !bytes.Equal(got, want) {
				err = fmt.Errorf("WRONG BYTES: in %s from %d on", f.Name(), off)
			}
			return errors.Join(err, f.Close())
		})
	})
}

// fullQuota is the quota of the directory home/full, in bytes.
const fullQuota = 4 << 20

// fillQuota writes until it gets EDQUOT, and then checks on another mount that all accepted bytes are there.
func (j *job) fillQuota(n int) {
	const name = "home/full/file"
	var accepted []byte
	j.update(n, name, os.O_WRONLY, func(f *os.File) {
		for full := false; !full && j.err == nil; {
			j.call("a write", func() error {
				data := content(fmt.Sprint(n, " ", len(accepted)), 512<<10)
				k, err := f.Write(data)
				if accepted, full = append(accepted, data[:k]...), errors.Is(err, syscall.EDQUOT); len(accepted) > fullQuota {
					return fmt.Errorf("a quota of %d bytes has accepted %d", fullQuota, len(accepted))
				} else if full && len(accepted) >= fullQuota/2 {
					return nil
				}
				return err
			})
		}
	})
	j.expect(n+1, name, accepted)
	j.remove(n+1, name)
}

// lookBack finds the old bytes of a file in a snapshot, and brings the file back from the trash.
func (j *job) lookBack(n int) {
	const dir = "projects/papers"
	file, snap := fmt.Sprint("/", n), fmt.Sprint("round", n)
	first, second := content(snap, 200<<10), content(file, 200<<10)
	j.write(n, dir+file, first)
	j.tool("snap", "create", mountPoint(n+1)+"/"+dir, snap)
	j.write(n+2, dir+file, second)
	j.expect(n+3, dir+"/.snapshot/"+snap+file, first)
	j.remove(n+4, dir+file)
	j.tool("trash", "restore", mountPoint(n+4)+"/"+dir+file)
	j.expect(n+5, dir+file, second)
	j.tool("snap", "remove", mountPoint(n+6)+"/"+dir, snap)
	j.remove(n+7, dir+file)
}

// callStats has the number of one job's calls, and the slowest of them.
type callStats struct {
	count   int
	slowest time.Duration
	what    string
}

func (s *site) noteCall(job, what string, took time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.calls[job] == nil {
		s.calls[job] = new(callStats)
	}
	c := s.calls[job]
	if c.count++; took > c.slowest {
		c.slowest, c.what = took, what
	}
	if took > s.slowest {
		say(s.arena.log, "%s of the job %s has taken %v", what, job, took.Round(time.Millisecond))
	}
}

// judgeCalls prints the slowest call of each job, and fails if one has taken longer than s.slowest.
func (s *site) judgeCalls(log io.Writer) (err error) {
	for _, job := range slices.Sorted(maps.Keys(s.calls)) {
		c := s.calls[job]
		fmt.Fprintf(log, "%-12s %8d calls, the slowest %s of %v\n", job, c.count, c.what, c.slowest.Round(time.Millisecond))
		if c.slowest > s.slowest {
			err = fmt.Errorf("calls have taken more than %v", s.slowest)
		}
	}
	return err
}
