package system

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/varvefs/varve/client"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/test/rig/ports"
	"github.com/varvefs/varve/test/rig/process"
	"github.com/varvefs/varve/test/rig/testbed"
	"github.com/varvefs/varve/wire"
)

// groupedMaster is a master in a cgroup of its own.
type groupedMaster struct {
	name    string
	args    []string
	group   *memoryGroup
	process *process.Process
}

func (m *groupedMaster) start(c *cluster) {
	var err error
	m.process, err = c.Background(nil, m.name, m.group.command(program, m.args...))
	c.must(err)
}

func (m *groupedMaster) pids() (list []int) {
	text, _ := os.ReadFile(filepath.Join(m.group.dir, "cgroup.procs"))
	for _, word := range strings.Fields(string(text)) {
		if pid, err := strconv.Atoi(word); err == nil {
			list = append(list, pid)
		}
	}
	return list
}

// kill ends the master and its supervisor, as the loss of their host would.
func (m *groupedMaster) kill() {
	pids := m.pids()
	for _, signal := range []syscall.Signal{syscall.SIGSTOP, syscall.SIGKILL} {
		for _, pid := range pids {
			_ = syscall.Kill(pid, signal) // the process may have ended
		}
	}
	m.process.Kill()
	_ = process.AwaitEnd(pids...)
}

// check fails if the kernel has killed a process of the cgroup, and logs the master's peak memory.
func (m *groupedMaster) check(t *testing.T) {
	file := "memory.oom_control"
	if m.group.v2 {
		file = "memory.events"
	}
	if text, err := os.ReadFile(filepath.Join(m.group.dir, file)); !strings.Contains(string(text), "\noom_kill 0\n") {
		t.Fatalf("%s was killed: %s %v", m.name, text, err)
	}
	peak := 0
	for _, pid := range m.pids() {
		peak = max(peak, residentPeak(t, pid))
	}
	if peak > 0 {
		t.Logf("  %s had up to %d MiB", m.name, peak>>20)
	}
}

// imageEvery is so short that a master that was down must fetch an image, since only one is kept.
const imageEvery = 20 * time.Second

// startGrouped starts three masters with the default memory limit in cgroups, and two chunkservers. It returns
// the masters and their addresses.
func startGrouped(c *cluster, limit int) (masters []*groupedMaster, clients []string) {
	t, key, config := c.t, filepath.Join(c.Dir, "cluster.key"), c.Config()
	var voters, seeds, servers []string
	for id := 1; id <= 3; id++ {
		name, raft, gossip, client, server := fmt.Sprint("master", id), ports.Free(t), ports.Free(t), ports.Free(t), ports.Free(t)
		voters, seeds = append(voters, fmt.Sprint(id, "=", raft)), append(seeds, gossip)
		clients, servers = append(clients, client), append(servers, server)
		masters = append(masters, &groupedMaster{name: name, group: limitMemory(t, limit), args: []string{
			"master", "--config", config, "--id", strconv.Itoa(id), "--name", name, "--dir", filepath.Join(c.Dir, name),
			"--raft", raft, "--gossip", gossip, "--clients", client, "--chunkservers", server, "--http", ports.Free(t),
		}})
	}
	list := func(words []string) string { return `["` + strings.Join(words, `", "`) + `"]` }
	c.must(os.WriteFile(key, []byte(testbed.Key+"\n"), 0o600))
	c.must(os.WriteFile(config, fmt.Appendf(nil, "[cluster]\nkey-file = %q\nmasters = %s\nvoters = %s\nseeds = %s\n"+
		"[master]\nstate = \"\"\nimages-kept = 1\nimage-every = %q\n[chunkd]\nstate = \"\"\nmasters = %s\n",
		key, list(clients), list(voters), list(seeds), imageEvery, list(servers)), 0o600))
	for _, m := range masters {
		m.start(c)
		t.Cleanup(m.kill)
	}
	for _, name := range []string{"chunkd1", "chunkd2"} {
		_, err := c.Daemon(nil, name, "chunkd", "--config", config, "--dirs", filepath.Join(c.Dir, name),
			"--listen", ports.Free(t), "--http", ports.Free(t), "--gossip", ports.Free(t))
		c.must(err)
	}
	c.awaitWhole()
	c.must(c.AwaitStatus(nil, time.Minute, "the chunkservers serve", func(s *wire.Status) bool { return testbed.DisksServing(s) == 2 }))
	return masters, clients
}

// filler makes files in directories of filesPerDir below one of its own. Each withData-th file has its name as its
// data.
type filler struct {
	c     *client.Client
	top   inode.Ino
	dirs  []inode.Ino
	files int // number of files whose close has succeeded
}

const filesPerDir, withData = 10_000, 4

func fillerName(i int) string { return fmt.Sprintf("file-%011d", i) }

// add makes the next file.
func (f *filler) add(ctx context.Context) error {
	if f.files/filesPerDir == len(f.dirs) {
		dir, err := f.c.Make(ctx, wire.Make{Parent: f.top, Name: fillerName(len(f.dirs)), What: inode.Dir, Mode: 0o755})
		if err != nil {
			return err
		}
		f.dirs = append(f.dirs, dir.Attr.Ino)
	}
	req := wire.Make{Parent: f.dirs[f.files/filesPerDir], Name: fillerName(f.files), What: inode.File, Mode: 0o644}
	if f.files%withData != 0 {
		if _, err := f.c.Make(ctx, req); err != nil {
			return err
		}
		f.files++
		return nil
	}
	_, file, err := f.c.Create(ctx, req, syscall.O_WRONLY)
	if err != nil {
		return err
	}
	_, err = file.WriteAt(ctx, []byte(req.Name), 0, client.WriteFlags{})
	if err = errors.Join(err, file.Flush(ctx), file.Close()); err == nil {
		f.files++
	}
	return err
}

// fill makes files until the master refuses one.
func (f *filler) fill(ctx context.Context) error {
	for {
		if err := f.add(ctx); status.CodeOf(err) == status.NoSpace {
			return nil
		} else if err != nil {
			return err
		}
	}
}

// each calls do for every step-th file.
func (f *filler) each(step int, do func(dir inode.Ino, name string) error) error {
	for i := 0; i < f.files; i += step {
		if err := do(f.dirs[i/filesPerDir], fillerName(i)); err != nil {
			return fmt.Errorf("file %d of %d: %w", i, f.files, err)
		}
	}
	return nil
}

func (f *filler) touch(ctx context.Context, dir inode.Ino, name string) error {
	n, err := f.c.Lookup(ctx, dir, name)
	if err == nil {
		_, err = f.c.SetAttr(ctx, n.Attr.Ino, wire.SetAttr{Valid: wire.SetMode, Mode: n.Attr.Mode ^ 1})
	}
	return err
}

// removeAll empties all directories at once, since each removal waits for the master.
func (f *filler) removeAll(ctx context.Context) error {
	errs := make([]error, len(f.dirs))
	var wg sync.WaitGroup
	for d, dir := range f.dirs {
		wg.Go(func() {
			for i := d * filesPerDir; i < min(f.files, (d+1)*filesPerDir) && errs[d] == nil; i++ {
				errs[d] = f.c.Remove(ctx, dir, fillerName(i), false)
			}
		})
	}
	wg.Wait()
	f.files = 0
	return errors.Join(errs...)
}

// verify has another client find all files with their sizes, and read some.
func (f *filler) verify(ctx context.Context, c *client.Client) error {
	found := 0
	for _, ino := range f.dirs {
		dir, err := c.OpenDir(ctx, ino)
		if err != nil {
			return err
		}
		err = dir.Read(ctx, 0, func(e client.DirEntry) bool {
			i, err := strconv.Atoi(strings.TrimPrefix(e.Name, "file-"))
			if err == nil && i < f.files && (i%withData != 0 || e.Node.Attr.Size == uint64(len(e.Name))) {
				found++
			}
			return true
		})
		if err = errors.Join(err, dir.Close()); err != nil {
			return err
		}
	}
	if found != f.files {
		return fmt.Errorf("%d of %d closed files are there", found, f.files)
	}
	return f.each(100*withData, func(dir inode.Ino, name string) error {
		n, err := c.Lookup(ctx, dir, name)
		if err != nil {
			return err
		}
		file, err := c.OpenFile(ctx, n.Attr.Ino, syscall.O_RDONLY)
		if err != nil {
			return err
		}
		got := make([]byte, len(name))
		if _, err = file.ReadAt(ctx, got, 0); string(got) != name {
			return errors.Join(fmt.Errorf("it has %q", got), err, file.Close())
		}
		return file.Close()
	})
}

func connectTo(c *cluster, masters []string, intents string) *client.Client {
	lib, err := client.Connect(c.t.Context(), client.Config{
		Masters: masters, KeyFile: filepath.Join(c.Dir, "cluster.key"), Intents: intents,
		Log: slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelWarn})),
	})
	c.must(err)
	return lib
}

// TestMastersInCgroups fills masters that run under a cgroup's memory limit. 'make full-masters' runs it.
func TestMastersInCgroups(t *testing.T) {
	mib, _ := strconv.Atoi(os.Getenv("VARVE_MASTER_MIB"))
	if mib == 0 {
		t.Skip("'make full-masters' runs it")
	}
	c, ctx, begun := newCluster(t), t.Context(), time.Now()
	masters, addrs := startGrouped(c, mib<<20)
	lib := connectTo(c, addrs, filepath.Join(c.Dir, "intents"))
	fillers := make([]*filler, 8)
	for i := range fillers {
		top, err := lib.Make(ctx, wire.Make{Parent: lib.Root(), Name: strconv.Itoa(i), What: inode.Dir, Mode: 0o755})
		c.must(err)
		fillers[i] = &filler{c: lib, top: top.Attr.Ino}
	}
	step := func(what string, do func(*filler) error) (files int) {
		t.Helper()
		errs := make([]error, len(fillers))
		var wg sync.WaitGroup
		for i, f := range fillers {
			wg.Go(func() { errs[i] = do(f) })
		}
		wg.Wait()
		c.must(errors.Join(append(errs, lib.SyncAll(ctx, new(client.SyncCursor)))...))
		for _, f := range fillers {
			files += f.files
		}
		t.Logf("%s: %d files, after %v", what, files, time.Since(begun).Round(time.Second))
		for _, m := range masters {
			m.check(t)
		}
		return files
	}
	fill := func(f *filler) error { return f.fill(ctx) }
	room, err := lib.StatDir(ctx, lib.Root())
	c.must(err)
	full := step("filled", fill)
	if uint64(full) < room.FreeInodes*9/10 {
		t.Errorf("df has shown room for %d", room.FreeInodes)
	}
	c.awaitProblem("check-memory-limit", true)

	step("changed modes during images", func(f *filler) error {
		for end := time.Now().Add(3 * imageEvery); time.Now().Before(end); {
			if err := f.each(61, func(dir inode.Ino, name string) error { return f.touch(ctx, dir, name) }); err != nil {
				return err
			}
		}
		return nil
	})

	old := c.awaitWhole()
	lost := masters[slices.IndexFunc(masters, func(m *groupedMaster) bool { return m.name == old.Name })]
	lost.kill()
	step("failed over", fill)
	c.awaitProblem("check-memory-limit", true)
	reader := connectTo(c, addrs, "")
	step("listed and read", func(f *filler) error { return f.verify(ctx, reader) })
	c.must(reader.Close(ctx))

	gone := fillers[:2]
	step("removed a quarter", func(f *filler) error {
		if !slices.Contains(gone, f) {
			return nil
		}
		return f.removeAll(ctx)
	})
	c.varve("trash", "purge", "--all", "varve:/")
	c.awaitProblem("check-memory-limit", false)
	lost.start(c)
	c.awaitWhole()
	if files := step("purged, restarted and filled again", fill); files < full*9/10 {
		t.Fatalf("only %d files fit in the place of %d", files, full)
	}
	log, _ := os.ReadFile(filepath.Join(c.Dir, lost.name+".log"))
	t.Logf("%s has caught up by an image: %v", lost.name, strings.Contains(string(log), "taken over from an image"))
	c.must(lib.Close(ctx))
}
