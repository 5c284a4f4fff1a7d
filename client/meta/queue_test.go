package meta

import (
	"fmt"
	"maps"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/wire"
)

// tree is directories with names. A file may have several; an inode without names is gone.
type tree map[Name]inode.Ino

func (t tree) names(i inode.Ino) (n int) {
	for _, have := range t {
		if have == i {
			n++
		}
	}
	return n
}

func (t tree) empty(dir inode.Ino) bool {
	for n := range t {
		if n.Dir == dir {
			return false
		}
	}
	return true
}

func (t tree) exists(i inode.Ino) bool { return i == inode.Root || t.names(i) > 0 }

// do carries a change out and says what is wrong with it.
func (t tree) do(m wire.Message) string {
	must := func(ok bool, what string) string {
		if ok {
			return ""
		}
		return what
	}
	switch m := m.(type) {
	case *wire.Make:
		n := Name{m.Parent, m.Name}
		if bad := must(t.exists(m.Parent), "no directory") + must(t[n] == 0, "exists"); bad != "" {
			return bad
		}
		t[n] = m.Ino
	case *wire.Link:
		n := Name{m.Parent, m.Name}
		if bad := must(t.exists(m.Parent), "no directory") + must(t[n] == 0, "exists") + must(t.exists(m.Ino), "no inode"); bad != "" {
			return bad
		}
		t[n] = m.Ino
	case *wire.Remove:
		n := Name{m.Parent, m.Name}
		if bad := must(t[n] == m.Ino && m.Ino != 0, "another inode") + must(!m.Dir || t.empty(m.Ino), "not empty"); bad != "" {
			return bad
		}
		delete(t, n)
	case *wire.Rename:
		from, to := Name{m.Parent, m.Name}, Name{m.NewParent, m.NewName}
		if bad := must(t[from] != 0, "no name") + must(t[to] == m.Ino, "another inode") + must(t.exists(m.NewParent), "no directory"); bad != "" {
			return bad
		}
		t[to] = t[from]
		delete(t, from)
	case *wire.SetAttr:
		return must(t.exists(m.Ino), "no inode")
	}
	return ""
}

// sent is a change at the master, or on its way there.
type sent struct {
	op     *Op
	parked bool // it waits for another mount
	logged bool
}

// world is a mount and a master. What the mount has made is in here, what the master has logged in there.
type world struct {
	t           *rapid.T
	q           *Queue[*Op]
	mem         []byte
	here, there tree
	dirs        map[inode.Ino]bool
	leaving     *Op     // it is being sent
	calls       []*sent // not answered, as they were sent
	seen        map[uint64]bool
	seq         uint64
	last        inode.Ino
	ended       map[uint64]bool
	away        bool // there is no connection
}

func newWorld(t *rapid.T, mem []byte) *world {
	log, err := OpenIntents(mem)
	if err != nil {
		t.Fatal(err)
	}
	log.Begin(1, "c")
	q := NewQueue[*Op]()
	q.Log = log
	return &world{
		t: t, q: q, mem: mem, here: tree{}, there: tree{}, dirs: map[inode.Ino]bool{inode.Root: true}, seen: map[uint64]bool{}, last: inode.Root,
		ended: map[uint64]bool{},
	}
}

func (w *world) dir(label string) inode.Ino {
	list := slices.DeleteFunc(slices.Sorted(maps.Keys(w.dirs)), func(d inode.Ino) bool { return !w.here.exists(d) })
	return rapid.SampledFrom(list).Draw(w.t, label)
}

func (w *world) name(label string) Name {
	return Name{w.dir(label), rapid.SampledFrom([]string{"a", "b", "c"}).Draw(w.t, label)}
}

// made is a change that the mount has made at once.
func (w *world) made(o *Op) {
	if bad := w.here.do(o.Req); bad != "" {
		w.t.Fatalf("BUG in the test: %T: %s", o.Req, bad)
	}
	o.Unsynced = o.Publishes != 0 && rapid.Bool().Draw(w.t, "unsynced")
	w.seq++
	o.Req.(interface{ OnceOf() *wire.Once }).OnceOf().Seq = w.seq
	w.q.Add(o)
}

func (w *world) makeOrRemove(*rapid.T) { w.makeOrRemoveAt(w.name("name")) }

// removeAll removes a directory with the files in it.
func (w *world) removeAll(*rapid.T) {
	top := w.name("name")
	if !w.dirs[w.here[top]] {
		return
	}
	for _, name := range []string{"a", "b", "c"} {
		if n := (Name{w.here[top], name}); w.here[n] != 0 {
			w.makeOrRemoveAt(n)
		}
	}
	w.makeOrRemoveAt(top)
}

func (w *world) makeOrRemoveAt(n Name) {
	i := w.here[n]
	if i == 0 {
		w.last++
		w.dirs[w.last] = rapid.Bool().Draw(w.t, "dir")
		req := &wire.Make{Parent: n.Dir, Name: n.Name, Ino: w.last, What: inode.Dir}
		if !w.dirs[w.last] {
			delete(w.dirs, w.last)
			req.What = inode.File
		}
		w.made(&Op{Req: req, Names: []Name{n}, Inodes: []inode.Ino{n.Dir, w.last}, Made: w.last})
		return
	}
	if w.dirs[i] && !w.here.empty(i) {
		return
	}
	o := &Op{Req: &wire.Remove{Parent: n.Dir, Name: n.Name, Ino: i, Dir: w.dirs[i]}, Names: []Name{n}, Inodes: []inode.Ino{n.Dir, i}, Slow: true}
	if w.dirs[i] {
		o.Quiet = i
	}
	if w.here.names(i) > 1 && !w.q.Concerns(n) {
		o.Free, o.Made = true, i
	}
	w.made(o)
}

func (w *world) rename(*rapid.T) {
	from, to := w.name("from"), w.name("to")
	m, v := w.here[from], w.here[to]
	if m == 0 || m == v || w.dirs[v] || w.dirs[m] && (from.Dir != to.Dir || v != 0) {
		return
	}
	w.made(&Op{
		Req:   &wire.Rename{Parent: from.Dir, Name: from.Name, NewParent: to.Dir, NewName: to.Name, Ino: v},
		Names: []Name{from, to}, Inodes: []inode.Ino{from.Dir, to.Dir, m, v}, Slow: true, Publishes: m,
	})
}

func (w *world) linkOrSet(*rapid.T) {
	i, n := w.here[w.name("of")], w.name("name")
	if i == 0 {
		return
	}
	if !w.dirs[i] && w.here[n] == 0 && !w.q.Concerns(n) {
		w.made(&Op{Req: &wire.Link{Parent: n.Dir, Name: n.Name, Ino: i}, Names: []Name{n}, Inodes: []inode.Ino{n.Dir, i}, Made: i, Free: true, Stamp: true, Publishes: i})
		return
	}
	o := &Op{Req: &wire.SetAttr{Ino: i}, Inodes: []inode.Ino{i}, Made: i, Free: true, Stamp: true}
	if w.dirs[i] {
		o.Quiet, o.Free = i, false
	}
	w.made(o)
}

// wait has a caller wait for the answer to a change of a directory.
func (w *world) wait(*rapid.T) {
	o := &Op{Req: &wire.Make{}, Waits: true, Inodes: []inode.Ino{w.dir("dir")}, Unknown: rapid.IntRange(0, 5).Draw(w.t, "unknown") == 0}
	if w.q.Turn(o) {
		w.follows(o)
		return
	}
	w.q.Add(o)
}

// follows checks that a change whose caller waits comes behind all that was made on its inodes: they are known to the
// master and, if it may execute them later, answered.
func (w *world) follows(o *Op) {
	for _, c := range slices.Concat(w.q.line, w.q.deferred) {
		if c.place < o.place && (o.Unknown || shares(o, c)) {
			w.t.Fatalf("a caller's change was sent before %T", c.Req)
		}
	}
	if w.leaving != nil && (o.Unknown || shares(o, w.leaving)) {
		w.t.Fatalf("a caller's change was sent together with %T", w.leaving.Req)
	}
	for _, s := range w.calls {
		if (o.Unknown || shares(o, s.op)) && s.op.unsettled() {
			w.t.Fatalf("a caller's change was sent while %T was in flight", s.op.Req)
		}
	}
}

func shares(a, b *Op) bool {
	return slices.ContainsFunc(a.Inodes, func(i inode.Ino) bool { return slices.Contains(b.Inodes, i) })
}

// send sends what may be sent. The last one is still on its way then.
func (w *world) send(*rapid.T) {
	for n := rapid.IntRange(1, 10).Draw(w.t, "sent"); n > 0; n-- {
		if w.leaving != nil {
			w.calls = append(w.calls, &sent{op: w.leaving})
			w.leaving = nil
		}
		o, ok := w.q.Next()
		switch {
		case !ok:
			return
		case o.Waits:
			w.follows(o)
		case o.Unsynced:
			w.t.Fatalf("%T was sent before its writes were durable", o.Req)
		default:
			w.leaving = o
		}
	}
}

// sync makes the writes of the deferred changes durable. Their files must not be waiting for their creation.
func (w *world) sync(*rapid.T) {
	for _, o := range w.q.Deferred() {
		if slices.ContainsFunc(w.q.line, func(c *Op) bool { return c.Req.Kind() == wire.KindMake && c.Made == o.Publishes }) {
			w.t.Fatalf("%T waits for a file that is made behind it", o.Req)
		}
		w.q.Synced(o)
	}
}

// execute has the master log what has come, but for what must wait: a slow change for other mounts.
func (w *world) execute(*rapid.T) {
	if w.away {
		return
	}
	for _, s := range w.calls {
		if s.logged || s.parked && rapid.Bool().Draw(w.t, "still") {
			continue
		}
		if s.op.Slow && !s.op.Free && !s.parked && rapid.Bool().Draw(w.t, "parked") {
			s.parked = true
			continue
		}
		s.logged = true
		seq := once(s.op.Req)
		if w.seen[seq] {
			continue // it came before: the answer is remembered
		}
		w.seen[seq] = true
		if _, attrs := s.op.Req.(*wire.SetAttr); attrs {
			continue // the inode may be gone
		}
		if bad := w.there.do(s.op.Req); bad != "" {
			w.t.Fatalf("the master refuses what was answered: %T %+v: %s", s.op.Req, s.op.Req, bad)
		}
	}
}

// answer brings answers to the mount, in the order in which the master gives them.
func (w *world) answer(*rapid.T) {
	for i := 0; i < len(w.calls) && !w.away; i++ {
		if s := w.calls[i]; s.logged && rapid.Bool().Draw(w.t, "answered") {
			w.calls = slices.Delete(w.calls, i, i+1)
			i--
			w.q.Answer(s.op)
			w.ended[once(s.op.Req)] = true
			if rapid.IntRange(0, 9).Draw(w.t, "follows") == 0 {
				w.linkOrSet(w.t)
			}
			w.q.End(s.op)
		}
	}
}

// lose ends the connection, or makes another: all that has no answer is sent again, in the same order.
func (w *world) lose(*rapid.T) {
	w.away = !w.away
	for _, s := range w.calls {
		s.logged, s.parked = false, false
	}
}

// kill reads what another process would find in the intent log, and does what it does.
func (w *world) kill(*rapid.T) {
	log, err := OpenIntents(slices.Clone(w.mem))
	if err != nil {
		w.t.Fatal(err)
	}
	_, list, err := log.Pending()
	if err != nil {
		w.t.Fatal(err)
	}
	there := maps.Clone(w.there)
	for _, m := range list {
		seq := once(m)
		if w.ended[seq] {
			w.t.Fatalf("after a kill %T comes again, which was answered", m) // the master may have forgotten it
		}
		if w.seen[seq] {
			continue
		}
		if bad := there.do(m); bad != "" && m.Kind() != wire.KindSetAttr {
			w.t.Fatalf("after a kill %T %+v fails: %s", m, m, bad)
		}
	}
	if !maps.Equal(there, w.here) {
		w.t.Fatalf("after a kill there is %v, want %v", there, w.here)
	}
}

func once(m wire.Message) uint64 { return m.(interface{ OnceOf() *wire.Once }).OnceOf().Seq }

// TestQueue lets a mount make changes that are all right here, and a master execute the slow ones late. Connections are lost at
// any moment. The master must never find a change wrong, and have each of them once.
func TestQueue(t *testing.T) {
	mem := make([]byte, IntentsSize)
	rapid.Check(t, func(t *rapid.T) {
		w := newWorld(t, mem)
		t.Repeat(map[string]func(*rapid.T){
			"makeOrRemove": w.makeOrRemove, "removeAll": w.removeAll, "rename": w.rename, "linkOrSet": w.linkOrSet, "wait": w.wait,
			"send": w.send, "execute": w.execute, "answer": w.answer, "lose": w.lose, "kill": w.kill, "sync": w.sync,
		})
		w.away = false
		for i := 0; w.q.Open() > 0 || w.q.Held(); i++ {
			if i > 10000 {
				t.Fatalf("stuck: %+v", w.q)
			}
			w.sync(t)
			w.send(t)
			w.finish()
		}
		if !maps.Equal(w.here, w.there) {
			t.Fatalf("here is %v, the master has %v", w.here, w.there)
		}
		for what, n := range map[string]int{"names": len(w.q.names), "slow": len(w.q.slow), "inside": len(w.q.inside), "unsettled": len(w.q.unsettled)} {
			if n > 0 {
				t.Fatal(fmt.Sprint(n, " ", what, " are left"))
			}
		}
	})
}

// finish executes and answers all that was sent.
func (w *world) finish() {
	for _, s := range w.calls {
		seq := once(s.op.Req)
		if bad := ""; !w.seen[seq] {
			if bad = w.there.do(s.op.Req); bad != "" && s.op.Req.Kind() != wire.KindSetAttr {
				w.t.Fatalf("the master refuses what was answered: %T %+v: %s", s.op.Req, s.op.Req, bad)
			}
		}
		w.seen[seq] = true
		w.q.Answer(s.op)
		w.q.End(s.op)
	}
	w.calls = nil
}

// TestRemovalOvertakes: the removal of one of several names passes what waits for another mount, since that mount may
// wait for it; but not the link without which it would remove the last name.
func TestRemovalOvertakes(t *testing.T) {
	const dir, newDir, linked, other = 2, 3, 4, 5
	log, err := OpenIntents(make([]byte, IntentsSize))
	if err != nil {
		t.Fatal(err)
	}
	log.Begin(1, "c")
	q := NewQueue[*Op]()
	q.Log = log
	remove := func(name string, ino inode.Ino) *Op {
		return &Op{Req: &wire.Remove{}, Names: []Name{{dir, name}}, Made: ino, Slow: true, Free: ino != 0}
	}
	slow, passes := remove("x", 0), remove("b", other)
	for _, o := range []*Op{
		slow,
		{Req: &wire.Make{}, Names: []Name{{dir, "x"}}, Made: newDir},
		{Req: &wire.Link{}, Names: []Name{{newDir, "a"}}, Made: linked, Free: true},
		remove("a", linked),
		passes,
	} {
		q.Add(o)
	}
	var sent []*Op
	for o, ok := q.Next(); ok; o, ok = q.Next() {
		sent = append(sent, o)
	}
	if !slices.Equal(sent, []*Op{slow, passes}) {
		t.Errorf("%d changes are sent, want the first and the last", len(sent))
	}
}

// Callers wait before the request ID of a deferred change becomes too old for the master.
func TestDeferredIsNotLeftBehind(t *testing.T) {
	q, deferred := NewQueue[*Op](), &Op{Req: &wire.Rename{}, Publishes: 2, Unsynced: true}
	q.Add(deferred)
	q.Next()
	for passed := 0; q.Turn(&Op{Waits: true}); passed++ {
		if passed > overtakenMost {
			t.Fatal("changes pass it without end")
		}
	}
	q.Synced(deferred)
	first, _ := q.Next()
	if _, more := q.Next(); first != deferred || more || !q.Turn(&Op{Waits: true}) {
		t.Error("the queue does not go on")
	}
}
