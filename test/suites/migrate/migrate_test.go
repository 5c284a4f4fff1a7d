package main

import (
	"context"
	"encoding/gob"
	"fmt"
	"io"
	"maps"
	"math"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/test/rig/seeds"
	"github.com/varvefs/varve/test/rig/testbed"
)

const (
	indexCache = 4096 // bytes: the maps of a few chunks
	batch      = 16   // changes of a request
)

// version is the command migrate, built with the packages of one version of Varve.
type version struct {
	name, program string
	clones        bool
}

// TestMigration hands stores of each release to today's version, which is killed again and again, and hands them back
// to 0.2.0 and forward again. Every acknowledged change must be there, and nothing else.
func TestMigration(t *testing.T) { seeds.Run(t, testMigration) }

// The seed repeats the changes and the kills, though not the timing of the store's own work.
func testMigration(t *testing.T, seed uint64) {
	rounds, err := strconv.Atoi(os.Getenv("VARVE_MIGRATIONS"))
	if err != nil {
		t.Skip("it builds the releases; run 'make migration'")
	}
	today := version{"today", build(t, testbed.Source), true}
	first, second := released(t, "0.1.0", false), released(t, "0.2.0", true)
	releases := []version{first, second}
	for _, name := range []string{"0.3.0", "0.4.0", "0.5.0", "0.6.0"} {
		releases = append(releases, released(t, name, true))
	}
	for _, old := range releases {
		t.Run(old.name, func(t *testing.T) {
			base := &store{t: t, dir: t.TempDir(), rnd: rand.New(rand.NewPCG(seed, 0)), model: &model{map[chunk.ID]content{}, map[chunk.ID]content{}}}
			// Each stop writes a checkpoint. Both runs together write more than the store holds, so that it cleans.
			for range 2 {
				base.run(old, 0, 200)
			}
			if _, err := os.Stat(filepath.Join(base.dir, "checkpoint-0")); err != nil && old.name < "0.3.0" {
				t.Fatal(err)
			}
			for round := range rounds {
				t.Run(strconv.Itoa(round), func(t *testing.T) {
					base.copy(t, rand.New(rand.NewPCG(seed, uint64(1+round)))).migrate(old, today, second, round%2 == 1)
				})
			}
		})
	}
}

func (s *store) migrate(old, today, back version, crashed bool) {
	if crashed {
		s.crash(old, 500)
	}
	for range s.rnd.IntN(4) {
		s.crash(today, 200)
	}
	s.crashEachStep(today)
	if left, _ := filepath.Glob(filepath.Join(s.dir, "checkpoint-*")); len(left) > 0 {
		s.fail("after a whole run there is still %v", left)
	}
	s.verify(today)
	s.run(today, 0, 30)
	if crashed {
		s.crash(today, 1000)
	}
	s.verify(back)
	s.run(back, 0, 30)
	if s.rnd.IntN(2) == 0 {
		s.crash(back, 500)
	}
	s.crash(today, 200)
	s.crashEachStep(today)
	s.verify(today)
	s.verify(today) // again, from what the previous stop has written
	if out, err := exec.Command(today.program, "-check", "-dir", s.dir).CombinedOutput(); err != nil {
		s.t.Fatalf("check: %v\n%s", err, out)
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func command(t *testing.T, dir string, args ...string) {
	t.Helper()
	c := exec.Command(args[0], args[1:]...)
	c.Dir = dir
	if out, err := c.CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", c, err, out)
	}
}

func build(t *testing.T, sources string) string {
	return testbed.Build(t, sources, "./test/suites/migrate", "migrate")
}

func released(t *testing.T, name string, clones bool) version {
	sources, _ := testbed.Released(t, name)
	command(t, ".", "install", "-CD", "main.go", sources+"/test/suites/migrate/main.go")
	return version{name, build(t, sources), clones}
}

// store is the directory of a segment store, with a model of what it must hold.
type store struct {
	t     *testing.T
	dir   string
	rnd   *rand.Rand
	model *model
	story strings.Builder // the processes so far, with their logs
}

func (s *store) copy(t *testing.T, rnd *rand.Rand) *store {
	c := &store{t: t, dir: t.TempDir(), rnd: rnd, model: s.model.clone()}
	command(t, s.dir, "cp", "-a", ".", c.dir)
	return c
}

func (s *store) fail(format string, args ...any) {
	s.t.Helper()
	s.t.Fatalf("%s\n%s", fmt.Sprintf(format, args...), &s.story)
}

// crash changes the store until the process is killed, at a random one of about its first operations disk operations.
// Early ones are likelier.
func (s *store) crash(v version, operations float64) {
	s.run(v, int(math.Pow(operations, s.rnd.Float64()))+s.rnd.IntN(4), math.MaxInt)
}

// crashEachStep starts and stops the store again and again, each time killed a little later, until a process lives to
// its end. The stop writes a checkpoint, so this hits the steps of a migration.
func (s *store) crashEachStep(v version) {
	rnd, kills := rand.New(rand.NewPCG(s.rnd.Uint64(), 0)), 0
	for at := 1 + rnd.IntN(2); s.run(v, at, 0); at += 1 + rnd.IntN(2) {
		kills++
	}
	s.t.Logf("%d kills until a start and a stop were complete", kills)
}

// run sends requests with changes, and stops the process unless it is killed before.
func (s *store) run(v version, killAt, requests int) (killed bool) {
	// A separate generator, so that how far this process gets does not change what later processes do.
	rnd := rand.New(rand.NewPCG(s.rnd.Uint64(), 0))
	p := s.start(v, killAt)
	for alive := p.recover(); alive && requests > 0; requests-- {
		if _, alive = p.ask(request{Changes: s.model.draw(rnd, batch, v.clones)}); alive {
			s.model.acknowledge()
		}
	}
	return p.end()
}

// verify compares all chunks with the model.
func (s *store) verify(v version) {
	p := s.start(v, 0)
	p.recover()
	found, _ := p.ask(request{ReadAll: true})
	p.end()
	s.compare(found, slices.Concat(slices.Collect(maps.Keys(found)), slices.Collect(maps.Keys(s.model.durable))))
}

func (s *store) compare(found map[chunk.ID]digest, ids []chunk.ID) {
	for _, id := range ids {
		if want := s.model.durable[id].digest(); found[id] != want {
			s.fail("chunk %v is %+v, want %+v", id, found[id], want)
		}
	}
}

// process is a running migrate command that has a store open.
type process struct {
	*store
	cmd    *exec.Cmd
	cancel context.CancelFunc
	mortal bool
	stdin  io.Closer
	to     *gob.Encoder
	from   *gob.Decoder
	log    strings.Builder
}

func (s *store) start(v version, killAt int) *process {
	fmt.Fprintf(&s.story, "--- %s, killed at %d\n", v.name, killAt)
	ctx, cancel := context.WithTimeout(s.t.Context(), 5*time.Minute)
	p := &process{store: s, cancel: cancel, mortal: killAt > 0}
	p.cmd = exec.CommandContext(ctx, v.program, "-dir", s.dir, "-index-cache", strconv.Itoa(indexCache), "-kill-at", strconv.Itoa(killAt))
	// SIGQUIT makes a hung process dump its goroutines.
	p.cmd.Cancel = func() error { return p.cmd.Process.Signal(syscall.SIGQUIT) }
	p.cmd.Stderr = &p.log
	in, err := p.cmd.StdinPipe()
	must(s.t, err)
	out, err := p.cmd.StdoutPipe()
	must(s.t, err)
	must(s.t, p.cmd.Start())
	p.stdin, p.to, p.from = in, gob.NewEncoder(in), gob.NewDecoder(out)
	return p
}

func (p *process) ask(r request) (found map[chunk.ID]digest, alive bool) {
	alive = p.to.Encode(r) == nil && p.from.Decode(&found) == nil
	return found, alive
}

// recover finds out what became of the changes that were in flight at the last crash.
func (p *process) recover() (alive bool) {
	ids := slices.Collect(maps.Keys(p.model.inFlight))
	found, alive := p.ask(request{Read: ids})
	if alive {
		p.model.resolve(found)
		p.compare(found, ids)
	}
	return alive
}

func (p *process) end() (killed bool) {
	defer p.cancel()
	must(p.t, p.stdin.Close())
	err := p.cmd.Wait()
	p.story.WriteString(p.log.String())
	killed = p.cmd.ProcessState.Sys().(syscall.WaitStatus).Signal() == syscall.SIGKILL
	if err != nil && !(killed && p.mortal) {
		p.fail("the process ended: %v", err)
	}
	if strings.Contains(p.log.String(), "level=ERROR") {
		p.fail("the store logged an error")
	}
	return killed
}
