package glimpse

import (
	"slices"
	"testing"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/wire"
)

// rig notes the sizes that questions get; -1 for none.
type rig struct {
	*Table
	sizes []int
	sync  bool
	last  *wire.Glimpse // that was sent
}

func (r *rig) ask(ino inode.Ino) {
	r.Ask(1, ino, r.sync, func(g *wire.Glimpsed) {
		if g == nil {
			r.sizes = append(r.sizes, -1)
			return
		}
		r.sizes = append(r.sizes, int(g.Size))
	})
}

func (r *rig) send(reach Reach) (inos []inode.Ino) {
	r.Send(func(_ uint64, m *wire.Glimpse) Reach { inos, r.last = m.Inos, m; return reach })
	return inos
}

func want[T comparable](t *testing.T, what string, got []T, want ...T) {
	t.Helper()
	if !slices.Equal(got, want) {
		t.Fatalf("%s: %v, want %v", what, got, want)
	}
}

func TestQuestionsShareTheNextGlimpse(t *testing.T) {
	r := &rig{Table: New()}
	r.ask(7)
	r.ask(8)
	r.ask(7)
	want(t, "the first glimpse", r.send(Sent), 7, 8)
	r.ask(7)
	r.ask(7)
	want(t, "a glimpse beside the first", r.send(Sent))
	r.Answered(1, r.last, []wire.Glimpsed{{Ino: 9, Size: 1}, {Ino: 7, Size: 10}})
	want(t, "its answers", r.sizes, 10, 10, -1)
	want(t, "the second glimpse", r.send(Sent), 7)
	r.Answered(1, r.last, []wire.Glimpsed{{Ino: 7, Size: 20}})
	want(t, "all answers", r.sizes, 10, 10, -1, 20, 20)
	if len(r.queues)+len(r.due) != 0 {
		t.Error("an idle session is remembered")
	}
}

func TestQuestionsOutlastAConnection(t *testing.T) {
	r := &rig{Table: New()}
	r.ask(7)
	r.send(Sent)
	r.ask(8)
	r.Lost(1, r.last)
	want(t, "without a connection", r.send(Later), 8, 7)
	want(t, "answers", r.sizes)
	want(t, "when the session has expired", r.send(Never), 8, 7)
	want(t, "answers", r.sizes, -1, -1)
	want(t, "afterwards", r.send(Sent))
}

func TestManyFilesTakeSeveralGlimpses(t *testing.T) {
	r := &rig{Table: New()}
	for ino := range inode.Ino(maxFiles + 1) {
		r.ask(ino)
	}
	if n := len(r.send(Sent)); n != maxFiles {
		t.Fatalf("%d files in one glimpse", n)
	}
	r.Answered(1, r.last, nil)
	want(t, "the rest", r.send(Sent), maxFiles)
	if r.Answered(1, r.last, nil); len(r.sizes) != maxFiles+1 {
		t.Errorf("%d answers", len(r.sizes))
	}
}

func TestASyncHoldsUpOnlyItsFile(t *testing.T) {
	r := &rig{Table: New(), sync: true}
	r.ask(7)
	want(t, "the first sync", r.send(Sent), 7)
	slow := r.last
	r.ask(7)
	r.ask(8)
	want(t, "a sync beside it", r.send(Sent), 8)
	r.Answered(1, r.last, []wire.Glimpsed{{Ino: 8, Size: 8}})
	r.sync = false
	r.ask(7)
	if want(t, "a glimpse beside it", r.send(Sent), 7); r.last.Sync || !slow.Sync {
		t.Errorf("the questions are %+v and %+v", slow, r.last)
	}
	r.Answered(1, slow, []wire.Glimpsed{{Ino: 7, Size: 7}})
	want(t, "answers", r.sizes, 8, 7)
	want(t, "the second sync", r.send(Sent), 7)
}
