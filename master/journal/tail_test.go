package journal

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/varvefs/varve/test/rig/latency"
)

// readTail reads until it has n entries with data.
func readTail(t *testing.T, tail *Tail, n int) (all []Committed) {
	t.Helper()
	for deadline := time.Now().Add(latency.Bound(5 * time.Second)); len(texts(all)) < n; {
		list, err := tail.Read()
		if err != nil || time.Now().After(deadline) {
			t.Fatalf("after %d of %d entries: %v", len(texts(all)), n, err)
		}
		if all = append(all, list...); len(list) == 0 {
			time.Sleep(time.Millisecond)
		}
	}
	return all
}

// TestTailFollowsAWriter reads through restarts of the writer, and through files that are used again.
func TestTailFollowsAWriter(t *testing.T) {
	cfg := config(t.TempDir())
	var tail *Tail
	var all []Committed
	for round := range 4 {
		l := mustOpen(t, cfg)
		collect(t, l, caughtUp(l))
		if round == 0 {
			var err error
			if tail, err = OpenTail(cfg.Dir, 0); err != nil {
				t.Fatal(err)
			}
		}
		for i := range 40 {
			fill(t, l, 40*round+i, 1)
		}
		all = append(all, readTail(t, tail, 40)...)
		cfg.Applied = all[len(all)-1].Index
		if err := l.Compact(cfg.Applied); err != nil {
			t.Fatal(err)
		}
		mustClose(t, l)
	}
	expect(t, texts(all), 160)
	if _, err := OpenTail(cfg.Dir, 0); !errors.Is(err, ErrCompacted) {
		t.Errorf("a tail of what was compacted: %v", err)
	}
}

// tailLog writes a log file by hand, as a follower's may look.
type tailLog struct {
	t    *testing.T
	dir  string
	file []byte
	sum  uint32
}

const tailFileSize = 16 * page

func newTailLog(t *testing.T) *tailLog {
	h := header{Version: formatVersion, Number: 1, Size: tailFileSize, Nonce: 7}
	l := &tailLog{t: t, dir: t.TempDir(), file: encodeHeader(nil, &h)}
	l.sum = h.sum
	l.store(l.file)
	return l
}

func (l *tailLog) store(b []byte) {
	full := slices.Concat(b, make([]byte, tailFileSize-len(b)))
	if err := os.WriteFile(filepath.Join(l.dir, fileName(1)), full, 0o600); err != nil {
		l.t.Fatal(err)
	}
}

func (l *tailLog) frame(commit uint64, records ...record) {
	b := appendFrameHead(nil)
	for i := range records {
		b = appendRecord(b, &records[i])
	}
	f := frame{Records: uint32(len(records)), Number: 1, Nonce: 7, Offset: uint64(len(l.file)), PrevSum: l.sum}
	f.Hard.Commit = commit
	sealFrame(b, &f)
	l.file, l.sum = slices.Concat(l.file, b, make([]byte, padded(len(b))-len(b))), f.sum
	l.store(l.file)
}

func (l *tailLog) tail() *Tail {
	tail, err := OpenTail(l.dir, 0)
	if err != nil {
		l.t.Fatal(err)
	}
	return tail
}

func (l *tailLog) expect(tail *Tail, want ...string) {
	l.t.Helper()
	if list, err := tail.Read(); err != nil || !slices.Equal(texts(list), want) {
		l.t.Fatalf("read %q, %v; want %q", texts(list), err, want)
	}
}

func entryRecord(index uint64, data string) record {
	return record{Kind: recordEntry, Index: index, Data: []byte(data)}
}

func TestTailReturnsOnlyWhatIsCommitted(t *testing.T) {
	l := newTailLog(t)
	tail := l.tail()
	l.frame(1, entryRecord(1, "a"), entryRecord(2, "lost"), entryRecord(3, "lost, too"))
	l.expect(tail, "a")
	l.frame(1, entryRecord(2, "b"))
	l.expect(tail)
	whole := len(l.file)
	l.frame(3, entryRecord(3, strings.Repeat("c", page)))
	l.store(l.file[:whole+page]) // half written
	l.expect(tail)
	l.store(l.file)
	l.expect(tail, "b", strings.Repeat("c", page))

	l.frame(9, record{Kind: recordMark, Index: 9})
	if _, err := tail.Read(); !errors.Is(err, ErrCompacted) {
		t.Errorf("behind a mark: %v", err)
	}
}

func TestTailNoticesABackup(t *testing.T) {
	l := newTailLog(t)
	tail := l.tail()
	l.frame(1, entryRecord(1, "a"))
	backup := l.file
	l.frame(2, entryRecord(2, "b"))
	l.expect(tail, "a", "b")
	l.store(backup)
	if _, err := tail.Read(); err == nil || errors.Is(err, ErrCompacted) {
		t.Errorf("the end of the log is gone: %v", err)
	}
}

// TestIdleVotersWriteTheirCommitIndex: heartbeats, which here come more often than witnessDelay, do not put that off.
func TestIdleVotersWriteTheirCommitIndex(t *testing.T) {
	w := &wires{logs: map[uint64]*Log{}, cut: map[uint64]bool{}}
	var voters []*voter
	for id := uint64(1); id <= 3; id++ {
		voters = append(voters, w.start(t, id, t.TempDir()))
	}
	leaderOf(t, voters, nil)
	for _, v := range voters {
		defer mustClose(t, v.Log)
		tail, err := OpenTail(v.cfg.Dir, 0)
		if err != nil {
			t.Fatal(err)
		}
		eventually(t, "the files say what is committed", func() bool {
			_, err := tail.Read()
			return err == nil && tail.index > 0 && tail.index == v.Status().Commit
		})
	}
}
