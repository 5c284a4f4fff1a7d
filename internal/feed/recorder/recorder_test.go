package recorder

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/varvefs/varve/client"
	"github.com/varvefs/varve/client/fsys"
	"github.com/varvefs/varve/codec"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/feed"
	"github.com/varvefs/varve/internal/json"
	"github.com/varvefs/varve/master/image"
	"github.com/varvefs/varve/master/journal"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/test/rig"
	"github.com/varvefs/varve/wire"
)

func TestMain(m *testing.M) { rig.Main(m) }

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// site is a cluster that stores feeds.
type site struct {
	*rig.Cluster
	client *client.Client
	root   *fsys.Root

	logFileSize int64 // of its scripts; 0: as in a voter
}

func newSite(t testing.TB, servers int) *site {
	c := rig.Start(t, rig.Options{Servers: servers, Light: servers == 1, LocalMaster: true, LocalServers: true, Trash: time.Hour})
	s := &site{Cluster: c, client: c.Client(t)}
	s.root = fsys.New(s.client, inode.Cred{})
	return s
}

// script is a voter whose changelog a test writes, and the feed of that.
type script struct {
	*site
	Config
	t     testing.TB
	log   *journal.Log
	state *state.State
	index uint64
	shown atomic.Pointer[string]
}

func (s *site) newScript(t testing.TB, to string) *script {
	x := &script{site: s, t: t, state: state.New(0)}
	x.Config = Config{
		Dir: t.TempDir(), Of: "/", To: to, Keep: time.Hour, Patience: time.Hour, Log: slog.New(slog.DiscardHandler),
		Show: func(state string) { x.shown.Store(&state) },
	}
	var err error
	x.log, err = journal.Open(journal.Config{
		Dir: filepath.Join(x.Dir, "log"), ID: 1, SyncMode: journal.SyncQuorum, FileSize: s.logFileSize, BackLogs: -1, Log: x.Log,
	})
	check(t, err)
	t.Cleanup(func() { check(t, x.log.Close()) })
	<-x.log.Leading()
	// Behind a Leap no inode of the script has the number of a feed's directory, whose changes would be left out.
	x.do(&state.SetCluster{ID: s.client.Cluster()}, &state.SessionOpen{Host: "h"}, &state.SessionOpen{Mount: Program},
		&state.Leap{Epoch: 1})
	return x
}

// do logs one batch, for the first session.
func (x *script) do(ops ...state.Op) { x.doAs(1, ops...) }

func (x *script) doAs(session uint64, ops ...state.Op) {
	var batch []byte
	for _, op := range ops {
		e := &state.Entry{Time: max(time.Now().UnixNano(), x.state.Time()+1), Session: session, Op: op}
		x.state.Apply(e)
		batch = state.AppendEntry(batch, e)
	}
	x.propose(batch)
}

func (x *script) propose(batch []byte) {
	check(x.t, x.log.Propose(batch, x))
	for list := range x.log.Committed() {
		if last := list[len(list)-1]; last.Tag != nil {
			x.index = last.Index
			return
		}
	}
}

func create(name string) state.Op {
	return &state.Make{Parent: inode.Root, Name: name, What: inode.File}
}

// prune fills a log file, and replaces all before it by an image.
func (x *script) prune(between func()) {
	for range 20 {
		x.do(&state.Nop{})
	}
	view := x.state.Freeze()
	defer view.Release()
	_, err := image.Save(x.Dir, view, image.Meta{Index: x.index}, 1, nil)
	check(x.t, err)
	between()
	check(x.t, x.log.Compact(x.index))
}

// start runs a recorder until it shows a state.
func (x *script) start(shows string) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	c, err := client.Connect(ctx, client.Config{Masters: x.Masters(), Key: x.Key(), Host: "recorder", Mount: Program})
	check(x.t, err)
	x.shown.Store(new(""))
	go func() { done <- errors.Join(Run(ctx, c, x.Config), c.Close(context.Background())) }()
	x.awaitState(shows)
	return func() { cancel(); check(x.t, <-done) }
}

func (x *script) awaitState(shows string) {
	rig.Eventually(x.t, "the recorder "+shows, func() bool { return strings.Contains(*x.shown.Load(), shows) })
}

func (x *script) files() fs.FS {
	dir, err := x.root.OpenRoot(x.t.Context(), "."+x.To)
	check(x.t, err)
	return dir.FS(x.t.Context())
}

func (x *script) end() feed.End {
	end, err := feed.EndOf(x.files())
	check(x.t, err)
	return end
}

// expect waits for as many records as it is given: the path of each, "below" and a directory, or "gap".
func (x *script) expect(want ...string) {
	x.t.Helper()
	r, err := feed.Open(x.files(), nil)
	check(x.t, err)
	defer r.Close()
	var got []string
	rig.Eventually(x.t, fmt.Sprint("the feed has ", want), func() bool {
		for {
			switch rec, _, err := r.Next(); {
			case errors.Is(err, io.EOF):
				return len(got) >= len(want)
			case rec == nil:
				x.t.Fatal(err)
			case rec.Kind == feed.Gap:
				got = append(got, "gap")
			case rec.Below != "":
				got = append(got, rec.Path+"below "+rec.Below)
			default:
				got = append(got, rec.Path)
			}
		}
	})
	if !slices.Equal(got, want) {
		x.t.Fatalf("the feed has %q, want %q", got, want)
	}
}

// cut leaves the newest segment as a recorder does that is killed within the line with this text.
func (x *script) cut(text string) {
	name := "." + x.To + "/" + feed.SegmentName(x.end().Segment)
	b, err := x.root.ReadFile(x.t.Context(), name)
	check(x.t, err)
	check(x.t, x.root.WriteFile(x.t.Context(), name, b[:bytes.Index(b, []byte(text))], 0o644))
}

func TestRecorder(t *testing.T) {
	s := newSite(t, 1)
	s.logFileSize = 64 << 10
	for name, test := range map[string]func(*script){
		"killed-within-a-batch": killedWithinABatch, "pruned": pruned, "idle-and-pruned": idleAndPruned,
		"recovered": recovered, "another-history": anotherHistory, "expiry": expiry, "refusals": refusals,
		"voter-stands-still": voterStandsStill, "removed": removed, "deep": deep,
		"full-quota": fullQuota, "empty-segments": emptySegments, "damaged-image": damagedImage,
		"standby-has-the-log": standbyHasTheLog, "warnings": warnings,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(s.newScript(t, "/feeds/"+name))
		})
	}
}

func warnings(x *script) {
	check(x.t, x.root.MkdirAll(x.t.Context(), "."+x.To, 0o755))
	var log bytes.Buffer
	x.Of, x.Log = "/absent", slog.New(slog.NewTextHandler(&log, nil))
	x.start("records")()
	for _, want := range []string{"every user can read", "no such directory"} {
		if !strings.Contains(log.String(), want) {
			x.t.Errorf("the log lacks %q: %s", want, &log)
		}
	}
}

func killedWithinABatch(x *script) {
	stop := x.start("records")
	x.doAs(2, create("of another recorder"))
	x.do(create("a"), create("b\xff"), create("c"))
	x.expect("/a", "/b\xff", "/c")
	stop()
	x.cut("/c")
	x.do(create("d"))
	defer x.start("records")()
	x.expect("/a", "/b\xff", "/c", "/d")
}

func deep(x *script) {
	defer x.start("records")()
	var want []string
	dir, name := inode.Root, strings.Repeat("n", 255)
	for path := "/" + name; len(path) <= state.MaxObservedPath; path += "/" + name {
		x.do(&state.Make{Parent: dir, Name: name, What: inode.Dir})
		dir, _ = x.state.Lookup(dir, name)
		want = append(want, path)
	}
	x.do(&state.Make{Parent: dir, Name: "f", What: inode.File})
	x.expect(append(want, "below "+want[len(want)-1])...)
}

func pruned(x *script) {
	x.start("records")()
	x.do(create("lost"))
	x.prune(func() {})
	defer x.start("records")()
	x.do(create("a"))
	x.expect("gap", "/a")
}

func standbyHasTheLog(x *script) {
	x.start("records")()
	x.do(create("a"))
	standby := &script{site: x.site, Config: x.Config, t: x.t}
	standby.Dir, standby.Show = x.t.TempDir(), func(state string) { standby.shown.Store(&state) }
	x.prune(func() { check(x.t, os.CopyFS(standby.Dir, os.DirFS(x.Dir))) })

	lock, err := x.root.Open(x.t.Context(), "."+x.To+"/"+lockName)
	check(x.t, err)
	check(x.t, lock.Flock(x.t.Context(), syscall.LOCK_EX))
	defer x.start("stands by")() // and so gets the lock first
	defer standby.start("stands by")()
	check(x.t, lock.Close())
	x.expect("/a")
}

func idleAndPruned(x *script) {
	stop := x.start("records")
	x.prune(func() {
		rig.Eventually(x.t, "a checkpoint follows the image", func() bool { return x.end().Checkpoint.Index == x.index })
		stop()
	})
	x.do(create("a"))
	defer x.start("records")()
	x.expect("/a")
}

func damagedImage(x *script) {
	x.prune(func() {})
	x.do(&state.Nop{})
	check(x.t, os.WriteFile(image.At(x.Dir, x.index).Path, []byte("damaged"), 0o600))
	defer x.start("records")()
	x.do(create("a"))
	x.expect("/a")
}

func recovered(x *script) {
	defer x.start("records")()
	x.do(create("a"), &state.Leap{Epoch: 1000}, create("b"))
	x.expect("/a", "gap", "/b")
}

// anotherHistory gives a feed a voter with other entries under the same indexes.
func anotherHistory(x *script) {
	stop := x.start("records")
	x.do(create("a"))
	x.expect("/a")
	stop()
	y := x.newScript(x.t, x.To)
	y.do(create("other"))
	stop = y.start("records")
	y.do(create("b"), create("c"))
	y.expect("/a", "gap", "/b", "/c")
	stop()

	y.cut("/c") // now the histories part behind the last checkpoint
	name := "." + x.To + "/" + feed.SegmentName(y.end().Segment)
	b, err := x.root.ReadFile(x.t.Context(), name)
	check(x.t, err)
	at := y.end().Cursor
	check(x.t, x.root.WriteFile(x.t.Context(), name, bytes.Replace(b, []byte(at.String()), []byte("3-1"), 1), 0o644))
	defer y.start("records")()
	y.expect("/a", "gap", "/b", "gap")
}

func expiry(x *script) {
	x.Keep = time.Nanosecond
	defer x.start("records")()
	first := x.end().Cursor
	for i, name := range []string{"a", "b"} {
		x.do(create(name))
		rig.Eventually(x.t, "only the newest segment is left", func() bool {
			numbers, _ := feed.Segments(x.files())
			return len(numbers) == 1 && numbers[0] >= uint64(i+2)
		})
	}
	x.expect("/b")
	if _, err := feed.Open(x.files(), &first); !errors.Is(err, feed.ErrGap) {
		x.t.Errorf("an expired cursor: %v", err)
	}
}

func (x *script) expectSegments(want ...uint64) {
	x.t.Helper()
	if got, err := feed.Segments(x.files()); err != nil || !slices.Equal(got, want) {
		x.t.Fatalf("the segments are %v, %v; want %v", got, err, want)
	}
}

func fullQuota(x *script) {
	ctx := x.t.Context()
	x.start("records")()
	x.do(create("a"))
	stop := x.start("records")
	x.expect("/a")
	stop()
	x.expectSegments(1, 2)
	dir, err := x.root.Stat(ctx, "."+x.To)
	check(x.t, err)
	quota := wire.QuotaArgs{Ino: uint64(attrOf(dir).Ino), Of: wire.QuotaOfDir}
	var info wire.QuotaInfo
	ask := func(what string) {
		args, _ := json.Marshal(quota)
		answer, err := x.client.Ask(ctx, attrOf(dir).Ino, what, args)
		check(x.t, errors.Join(err, json.Unmarshal(answer, &info)))
	}
	ask(wire.AskGetQuota)
	quota.Hard = map[string]*uint64{"inodes": new(info.Used["inodes"])}
	ask(wire.AskSetQuota)

	x.do(create("b"))
	defer x.start("quota")()
	rig.Eventually(x.t, "the status has the failure", x.hasFailed)
	for _, number := range []uint64{2, 1} {
		check(x.t, x.root.Chtimes(ctx, "."+x.To+"/"+feed.SegmentName(number), time.Time{}, time.Now().Add(-2*x.Keep)))
	}
	rig.Eventually(x.t, "only the new segment is left", func() bool {
		numbers, _ := feed.Segments(x.files())
		return slices.Equal(numbers, []uint64{3})
	})
	x.expect("/b")
	rig.Eventually(x.t, "the failure is over", func() bool { return !x.hasFailed() })

	other := "." + x.To + "/other"
	check(x.t, errors.Join(x.root.WriteFile(ctx, other, []byte{1}, 0o600), x.root.Remove(ctx, other)))
	trash, err := x.client.Ask(ctx, inode.Root, wire.AskTrashList, fmt.Appendf(nil, `{"ino":%d}`, quota.Ino))
	if err != nil || !bytes.Contains(trash, []byte("other")) || bytes.Contains(trash, []byte(".jsonl")) {
		x.t.Errorf("the trash should have only the other file: %s, %v", trash, err)
	}
}

func emptySegments(x *script) {
	x.start("records")()
	for number := range uint64(3) {
		check(x.t, x.root.WriteFile(x.t.Context(), "."+x.To+"/"+feed.SegmentName(2+number), nil, 0o644))
	}
	x.Keep = time.Nanosecond
	x.start("records")()
	x.expectSegments(1, 4)
}

func removed(x *script) {
	defer x.start("records")()
	x.do(create("a"))
	x.expect("/a")
	check(x.t, x.root.Remove(x.t.Context(), "."+x.To+"/"+feed.SegmentName(1)))
	rig.Eventually(x.t, "a new feed begins", func() bool { _, err := feed.EndOf(x.files()); return err == nil })
	x.do(create("b"))
	x.expect("/b")
}

func refusals(x *script) {
	ctx := x.t.Context()
	refuses := func(want error, change func(*Config)) {
		x.t.Helper()
		cfg := x.Config
		change(&cfg)
		if err := Run(ctx, x.client, cfg); !errors.Is(err, want) {
			x.t.Errorf("%+v: %v", cfg, err)
		}
	}
	stop := x.start("records")
	refuses(ErrRefused, func(c *Config) { c.Of = "/other" }) // also as a standby
	stop()
	check(x.t, errors.Join(x.root.Mkdir(ctx, "open", 0o777), x.root.Symlink(ctx, "."+x.To, "link")))
	for _, to := range []string{"/feeds", "/open", "/link", x.To + "/lock"} {
		refuses(ErrRefused, func(c *Config) { c.To = to })
	}
	refuses(ErrRefused, func(c *Config) { c.Of = "/other" })

	other, empty := state.New(0), x.t.TempDir()
	other.Apply(&state.Entry{Op: &state.SetCluster{ID: "other"}})
	_, err := image.Save(empty, other.Freeze(), image.Meta{}, 1, nil)
	check(x.t, errors.Join(err, os.Symlink(filepath.Join(x.Dir, "log"), filepath.Join(empty, "log"))))
	refuses(ErrRefused, func(c *Config) { c.Dir = empty })

	x.do(create("a"))
	x.propose(append(state.AppendEntry(nil, &state.Entry{Op: create("b")}), bytes.Repeat([]byte{0x7f}, 34)...))
	refuses(codec.ErrNewer, func(*Config) {})
	x.expect("/a")
}

func (x *script) hasFailed() bool {
	return slices.ContainsFunc(x.Status().Problems, func(p string) bool { return strings.Contains(p, x.To+" has failed") })
}

// voterStandsStill: the script's changelog is shorter than that of the site's leader.
func voterStandsStill(x *script) {
	x.Patience = interval
	for i := range 10 {
		check(x.t, x.root.WriteFile(x.t.Context(), fmt.Sprint("ahead", i), []byte{1}, 0o600))
	}
	log, err := os.Create(filepath.Join(x.t.TempDir(), "log"))
	check(x.t, err)
	defer log.Close()
	x.Log = slog.New(slog.NewTextHandler(log, nil))
	defer x.start("stands still")()
	rig.Eventually(x.t, "the pause grows", func() bool {
		text, _ := os.ReadFile(log.Name())
		return bytes.Contains(text, fmt.Append(nil, "in=", 2*firstPause))
	})
	rig.Eventually(x.t, "the status has the failure", x.hasFailed)
	lock, err := x.root.Open(x.t.Context(), "."+x.To+"/"+lockName)
	check(x.t, err)
	defer lock.Close()
	check(x.t, lock.Flock(x.t.Context(), syscall.LOCK_EX)) // it leaves the feed to others
}

// BenchmarkBacklog records b.N creations that are in the changelog already, in two copies, while a reader follows.
func BenchmarkBacklog(b *testing.B) {
	x := newSite(b, 2).newScript(b, "/feed")
	x.start("records")()
	dir := inode.Root
	for _, name := range []string{"projects", "climate", "2027", "run-0042"} {
		x.do(&state.Make{Parent: dir, Name: name, What: inode.Dir})
		dir, _ = x.state.Lookup(dir, name)
	}
	for batch := range slices.Chunk(make([]state.Op, b.N), 256) {
		for i := range batch {
			batch[i] = &state.Make{Parent: dir, Name: fmt.Sprintf("output-%d-%d.nc", x.index, i), What: inode.File}
		}
		x.do(batch...)
	}
	r, err := feed.Open(x.files(), nil)
	check(b, err)
	defer r.Close()
	b.ResetTimer()
	stop := x.start("records")
	for seq := uint64(0); seq < uint64(b.N)+4; {
		switch rec, _, err := r.Next(); {
		case errors.Is(err, io.EOF):
			time.Sleep(interval / 2)
		case err != nil:
			b.Fatal(err)
		default:
			seq = rec.Cursor.Seq
		}
	}
	b.StopTimer()
	stop()
	b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "records/s")
}
