package master

import (
	"log/slog"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/master/journal"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// witness registers as a chunkserver that has seen so much, and returns the epoch and the mark that it gets.
func witness(t *testing.T, m *Master, epoch uint64, mark chunk.Mark) (uint64, chunk.Mark) {
	t.Helper()
	obey := link.HandlerFunc(func(_ *link.Conn, r *link.Request) {
		r.Free()
		r.Reply(nil, nil, nil)
	})
	as := link.Config{Key: testKey, Role: wire.RoleChunkd, Want: wire.RoleMaster}
	conn, err := link.Dial(t.Context(), "tcp", m.ServerAddr().String(), as, obey)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	var admitted wire.RegisterReply
	var beat wire.BeatReply
	call := func(req, reply wire.Message) {
		if err := conn.Call(t.Context(), req, nil, reply); err != nil {
			t.Fatal(err)
		}
	}
	call(&wire.Register{Server: 1, Addr: "127.0.0.1:1", Epoch: epoch, Mark: mark}, &admitted)
	call(&wire.Report{Last: true}, nil)
	eventually(t, "a mark is given", func() bool {
		call(&wire.Beat{}, &beat)
		return admitted.Epoch == 0 || beat.Mark.Term != 0
	})
	return admitted.Epoch, beat.Mark
}

// TestOlderThanChunkservers: a master whose directory is older than what a chunkserver has seen serves reads only and
// tells the chunkserver nothing, however often it starts. The newer directory goes on, and after Recover so does it.
func TestOlderThanChunkservers(t *testing.T) {
	t.Parallel()
	cfg := testConfig(t, t.TempDir())
	m := startMaster(t, cfg)
	a := newMount(t, m)
	a.mkfile(inode.Root, "old")
	a.must(&wire.SessionClose{}, nil)
	witness(t, m, 0, chunk.Mark{})
	earlier := testConfig(t, crashCopy(t, cfg.Dir))
	a = newMount(t, m)
	a.mkfile(inode.Root, "later")
	epoch, mark := witness(t, m, 0, chunk.Mark{})
	kill(m)

	for start := range 6 { // its epoch and its index pass those of the chunkserver
		m = startMaster(t, earlier)
		if e, k := witness(t, m, epoch, mark); e != 0 || k.Term != 0 {
			t.Fatalf("start %d: the chunkserver gets epoch %d and mark %v", start, e, k)
		}
		s := m.Status()
		if p := s.Advice[0]; p.Kind != "old-master" || p.Command != "varve master recover --dir "+earlier.Dir ||
			s.Safe != wire.LevelRisk {
			t.Fatalf("start %d: safe is %q, and the first problem %+v", start, s.Safe, p)
		}
		a = newMount(t, m)
		if !a.lookup(inode.Root, "old").Found {
			t.Error("reads are not served")
		}
		a.fails(&wire.Make{Parent: inode.Root, Name: "new", What: inode.File}, status.ReadOnly)
		a.must(&wire.SessionClose{}, nil)
		kill(m)
	}
	m = startMaster(t, cfg)
	if e, _ := witness(t, m, epoch, mark); e == 0 {
		t.Error("the newer directory is taken for an old one after a crash")
	}
	kill(m)

	if _, err := Recover(earlier.Dir, 0, 0, cfg.Log); err != nil {
		t.Fatal(err)
	}
	m = startMaster(t, earlier)
	if e, k := witness(t, m, epoch, mark); e <= epoch || !mark.Before(k) {
		t.Errorf("after the recovery: epoch %d and mark %v follow %d and %v", e, k, epoch, mark)
	}
	newMount(t, m).mkfile(inode.Root, "new")
}

// TestLaterEpoch: a master that is below the epoch of a chunkserver says which one it needs, and gets it by Recover.
func TestLaterEpoch(t *testing.T) {
	t.Parallel()
	cfg := testConfig(t, t.TempDir())
	m := startMaster(t, cfg)
	if e, _ := witness(t, m, 4000, chunk.Mark{}); e != 0 {
		t.Fatalf("the chunkserver gets epoch %d", e)
	}
	if p := m.Status().Advice[0]; p.Command != "varve master recover --dir "+cfg.Dir+" --epoch 4000" {
		t.Errorf("the status does not say what to do: %+v", p)
	}
	if err := m.Close(); err != nil {
		t.Fatal(err)
	}
	if s, err := Recover(cfg.Dir, 0, 4000, cfg.Log); err != nil || s.NewTerm != 4001 {
		t.Fatalf("%+v, %v", s, err)
	}
	m = startMaster(t, cfg)
	if e, _ := witness(t, m, 4000, chunk.Mark{}); e <= 4000 {
		t.Fatalf("the chunkserver gets epoch %d", e)
	}
	if all := strings.Join(m.Status().Problems, "\n"); strings.Contains(all, "older") {
		t.Errorf("still a problem:\n%s", all)
	}
}

// TestRecoverYoungMetalogger: a metalogger that has fetched no image yet has all of
// the changelog, from which a master starts.
func TestRecoverYoungMetalogger(t *testing.T) {
	t.Parallel()
	c := newTrio(t, nil)
	lead := c.leader()
	a := newMount(t, lead).keepAlive()
	a.mkfile(inode.Root, "f")
	want := lead.log.Status().Commit
	eventually(t, "the metalogger has it", func() bool { return c.logger.Log().Status().Commit >= want })
	if err := c.logger.Close(); err != nil {
		t.Fatal(err)
	}
	c.logger = nil
	if list, err := filepath.Glob(filepath.Join(c.dirs[3], "image.*")); err != nil || len(list) > 0 {
		t.Fatalf("%v, %v: it has an image", list, err)
	}
	dir := t.TempDir()
	if err := copyTree(c.dirs[3], dir); err != nil {
		t.Fatal(err)
	}
	cfg := testConfig(t, dir)
	if s, err := Survey(dir, 0, 0, cfg.Log); err != nil || s.ID != 3 || s.Last < want {
		t.Fatalf("%+v, %v", s, err)
	}
	if _, err := Recover(dir, 0, 0, cfg.Log); err != nil {
		t.Fatal(err)
	}
	cfg.ID = 3
	b, err := a.again(startMaster(t, cfg))
	if err != nil {
		t.Fatal(err)
	}
	if e := b.lookup(inode.Root, "f"); !e.Found {
		t.Error("f is not in what was recovered")
	}
	if _, err := Recover(t.TempDir(), 0, 0, cfg.Log); err == nil {
		t.Error("an empty directory was recovered")
	}
}

// TestBackupWithoutLaterFiles: a master begins a new file while its directory is copied, and log/newest is copied last.
// That is a good backup of an earlier moment. It looks like a directory that has lost its end, and so needs Recover.
func TestBackupWithoutLaterFiles(t *testing.T) {
	t.Parallel()
	cfg := testConfig(t, t.TempDir())
	if _, _, _, err := firstImage(cfg.Dir, time.Now()); err != nil {
		t.Fatal(err)
	}
	small, err := journal.Open(journal.Config{Dir: filepath.Join(cfg.Dir, logDir), ID: 1, FileSize: 128 << 10, Log: cfg.Log})
	if err == nil {
		err = small.Close()
	}
	if err != nil {
		t.Fatal(err)
	}
	m := startMaster(t, cfg)
	a := newMount(t, m).keepAlive()
	a.mkfile(inode.Root, "early")
	backup := testConfig(t, crashCopy(t, cfg.Dir))
	for i := range 32 { // each takes a page of the first file
		a.mkfile(inode.Root, strconv.Itoa(i))
	}
	kill(m)
	if err := os.Rename(filepath.Join(cfg.Dir, logDir, "newest"), filepath.Join(backup.Dir, logDir, "newest")); err != nil {
		t.Fatal(err)
	}

	var said strings.Builder
	_, err = Verify(backup.Dir, slog.New(slog.NewTextHandler(&said, nil)))
	if err != nil || !strings.Contains(said.String(), "had later files") {
		t.Errorf("Verify says %q: %v", said.String(), err)
	}
	if _, err := Start(backup); err == nil || !strings.Contains(err.Error(), "varve master recover") {
		t.Fatalf("a start without the end: %v", err)
	}
	if _, err := Recover(backup.Dir, 0, 0, cfg.Log); err != nil {
		t.Fatal(err)
	}
	if a, err = a.again(startMaster(t, backup)); err != nil {
		t.Fatal(err)
	}
	if !a.lookup(inode.Root, "early").Found {
		t.Error("the backup lacks what was made before it")
	}
}

// rewrite opens a file's first chunk for writing again.
func (mt *mount) rewrite(ino inode.Ino) wire.ChunkLoc {
	mt.t.Helper()
	mt.acquire(ino, inode.W)
	var r wire.LeaseReply
	mt.must(&wire.Lease{Ino: ino, First: 0, Count: 1}, &r)
	if len(r.Chunks) != 1 {
		mt.t.Fatalf("%+v", r)
	}
	return r.Chunks[0]
}

// TestRecoverGivesNoNumberAgain: a backup gives no number that the history which it
// replaces has given: chunkservers have bytes under them, and mounts files. What that
// history has written of a file that the backup has is not lost.
func TestRecoverGivesNoNumberAgain(t *testing.T) {
	t.Parallel()
	cfg := testConfig(t, t.TempDir())
	m, servers := cluster(t, cfg, 2)
	a := newMount(t, m).keepAlive()
	kept, loc := a.create("kept")
	write(servers, loc, "kept")
	a.finish(kept, loc, 4)
	backup := crashCopy(t, cfg.Dir)
	newer := a.rewrite(kept) // a grant that the backup does not know raises the version
	write(servers, newer, "newer")
	a.finish(kept, newer, 5)
	lost, lostLoc := a.create("lost")
	write(servers, lostLoc, "lost")
	a.finish(lost, lostLoc, 4)
	late := newMount(t, m)
	if err := m.Close(); err != nil {
		t.Fatal(err)
	}
	if _, err := Recover(backup, 0, 0, cfg.Log); err != nil {
		t.Fatal(err)
	}
	cfg.Dir = backup
	m = startMaster(t, cfg)
	for _, s := range servers {
		s.register(m)
	}
	if _, err := late.again(m); status.CodeOf(err) != status.Stale {
		t.Errorf("a session that was lost: %v", err)
	}
	b := newMount(t, m).keepAlive()
	if e := b.lookup(inode.Root, "kept"); !e.Found || e.Attr.Ino != kept {
		t.Errorf("what was in the backup: %+v", e)
	}
	var lay wire.LayoutReply
	b.must(&wire.Layout{Ino: kept, First: 0, Count: 1}, &lay)
	if len(lay.Chunks) != 1 || len(lay.Chunks[0].Replicas) != 2 || lay.Chunks[0].Version <= newer.Version {
		t.Errorf("the chunk with newer copies cannot be read: %+v", lay.Chunks)
	}
	ino, loc := b.create("new")
	if ino == lost || loc.Chunk == lostLoc.Chunk || b.session.Session == late.session.Session {
		t.Errorf("inode %d, chunk %v, session %d were given to inode %d, chunk %v, session %d before",
			ino, loc.Chunk, b.session.Session, lost, lostLoc.Chunk, late.session.Session)
	}
	write(servers, loc, "new") // which a chunkserver with the lost chunk of that number would refuse
	b.finish(ino, loc, 3)
	// It is done once.
	if err := m.Close(); err != nil {
		t.Fatal(err)
	}
	m = startMaster(t, cfg)
	next := newMount(t, m).session.Session
	if next-b.session.Session > 10 {
		t.Errorf("session %d follows %d after a restart", next, b.session.Session)
	}
}

func TestRecoveredUnderAnOldNumber(t *testing.T) {
	t.Parallel()
	cfg := testConfig(t, t.TempDir())
	kill(startMaster(t, cfg))
	if _, err := Recover(cfg.Dir, 3, 0, cfg.Log); err != nil {
		t.Fatal(err)
	}
	cfg.ID = 1
	if _, err := Start(cfg); err == nil || !strings.Contains(err.Error(), "voters = []") {
		t.Errorf("the cause is not named: %v", err)
	}
}

// TestCodingWaitsForMounts: a mount that has not come back to a new leader is not taken for one of an earlier version.
func TestCodingWaitsForMounts(t *testing.T) {
	t.Parallel()
	cfg := testConfig(t, t.TempDir())
	m := startMaster(t, cfg)
	a := newMount(t, m)
	a.mkfile(inode.Root, "f")
	kill(m)
	m = startMaster(t, cfg)
	lacking := func() (err error) {
		onLoop(m, func(l *loop) { err = l.chunks.Coding.Lacking() })
		return err
	}
	if err := lacking(); status.CodeOf(err) != status.Again || strings.Contains(err.Error(), "upgrade") {
		t.Errorf("while it is away: %v", err)
	}
	if _, err := a.again(m); err != nil {
		t.Fatal(err)
	}
	if err := lacking(); err != nil {
		t.Errorf("when it is back: %v", err)
	}
}
