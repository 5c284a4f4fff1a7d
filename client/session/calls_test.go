package session

import (
	"context"
	"errors"
	"slices"
	"testing"

	"github.com/varvefs/varve/client/caller"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/test/rig/ports"
	"github.com/varvefs/varve/wire"
)

// program is the context of a program that can be killed, and its Caller.
type program struct {
	context.Context
	killed, over chan struct{}
}

func newProgram(ctx context.Context) *program {
	return &program{ctx, make(chan struct{}), make(chan struct{})}
}

func (p *program) Done() <-chan struct{} { return p.killed }
func (p *program) Over() <-chan struct{} { return p.over }
func (p *program) Waits()                {}
func (p *program) WaitsDisk()            {}
func (p *program) HasRead()              {}

func (p *program) Err() error {
	select {
	case <-p.killed:
		return caller.ErrKilled
	default:
		return nil
	}
}

func (p *program) Value(key any) any {
	if _, mine := key.(caller.Key); mine {
		return p
	}
	return p.Context.Value(key)
}

// make asks for a directory and returns where the result comes.
func (s *Session) make(ctx context.Context, name string) chan error {
	done := make(chan error, 1)
	go func() { done <- s.Do(ctx, &wire.Make{Name: name}, &wire.EntryReply{}, nil) }()
	return done
}

// What was done under capabilities that are lost with the connection is told before they are asked for again.
func TestAcquireComesLast(t *testing.T) {
	addr := ports.Free(t)
	m := startMaster(t, addr, 7)
	s, _ := connect(t, addr)
	m.stop()
	eventually(t, "the connection is lost", func() bool { return s.connected() == nil })
	for i, req := range []wire.Message{&wire.Acquire{Ino: 5}, &wire.Commit{Files: []wire.CommitFile{{Ino: 5}}}, &wire.Acquire{Ino: 6}, &wire.Make{}} {
		go func() { _ = s.Do(t.Context(), req, nil, nil) }()
		eventually(t, "it waits for a master", func() bool { return s.Waiting() == i+1 })
	}
	m = startMaster(t, addr, 7)
	for _, want := range []wire.Kind{wire.KindCommit, wire.KindMake, wire.KindAcquire, wire.KindAcquire} {
		r := <-m.asked
		if r.Kind != want {
			t.Errorf("a request of kind %#x comes, not of %#x", r.Kind, want)
		}
		r.Free()
		r.Fail(status.Interrupted)
	}
}

// What a killed program has asked for is not done if no master knows of it. If one may, the call ends when
// it is known what became of it.
func TestKilledProgram(t *testing.T) {
	addr := ports.Free(t)
	m := startMaster(t, addr, 7)
	s, _ := connect(t, addr)
	made, programs := map[string]chan error{}, map[string]*program{}
	ask := func(name string) {
		programs[name] = newProgram(t.Context())
		made[name] = s.make(programs[name], name)
	}
	for _, name := range []string{"sent", "over"} {
		ask(name)
		m.next(t, &wire.Make{})
	}
	m.stop()
	eventually(t, "the connection is lost", func() bool { return s.connected() == nil })
	ask("unsent")
	eventually(t, "it waits for a master", func() bool { return s.Waiting() == 3 })
	for _, p := range programs {
		close(p.killed)
	}
	close(programs["over"].over)
	for _, name := range []string{"unsent", "over"} {
		if err := <-made[name]; !errors.Is(err, status.Interrupted) {
			t.Errorf("%s: %v", name, err)
		}
	}
	if err := s.Do(programs["sent"], &wire.GetAttr{}, nil, nil); !errors.Is(err, status.Interrupted) {
		t.Errorf("something else was done for a program that is killed: %v", err)
	}
	if len(made["sent"]) > 0 {
		t.Errorf("the call ended before its outcome was known: %v", <-made["sent"])
	}
	m = startMaster(t, addr, 7)
	for _, want := range []string{"sent", "over"} { // and not "unsent"
		var req wire.Make
		if m.next(t, &req).Reply(&wire.EntryReply{}, nil, nil); req.Name != want {
			t.Errorf("%s is asked for, not %s", req.Name, want)
		}
	}
	if err := <-made["sent"]; err != nil {
		t.Errorf("sent: %v", err)
	}
	last := s.make(t.Context(), "last")
	m.next(t, &wire.Make{}).Reply(&wire.EntryReply{}, nil, nil)
	if err := <-last; err != nil {
		t.Error(err)
	}
	next := &wire.Make{}
	if s.begin(&Call{Req: next}); next.OnceOf().Done != next.OnceOf().Seq-1 {
		t.Errorf("changes have no answer: the next one is %+v", next.OnceOf())
	}
}

// A request that has no answer when the connection is lost is sent again under the number that it has.
func TestAtMostOnce(t *testing.T) {
	addr := ports.Free(t)
	m := startMaster(t, addr, 7)
	s, _ := connect(t, addr)
	done := s.make(t.Context(), "a")
	var first, again, next wire.Make
	m.next(t, &first).Conn().Close()
	m.next(t, &again).Reply(&wire.EntryReply{}, nil, nil)
	if first.Once != again.Once || first.Seq == 0 {
		t.Errorf("request ID %+v, and then %+v", first.Once, again.Once)
	}
	if err := <-done; err != nil {
		t.Error(err)
	}
	done = s.make(t.Context(), "b")
	m.next(t, &next).Reply(&wire.EntryReply{}, nil, nil)
	if next.Seq != first.Seq+1 || next.Done != first.Seq {
		t.Errorf("request ID %+v after %+v was answered", next.Once, first.Once)
	}
	if err := <-done; err != nil {
		t.Error(err)
	}
}

// A capability that a reply grants and its revocation right behind it come in this order.
func TestGrantBeforeRevocation(t *testing.T) {
	addr := ports.Free(t)
	m := startMaster(t, addr, 7)
	s, o := connect(t, addr)
	for range 100 {
		done := make(chan error, 1)
		go func() {
			done <- s.Do(t.Context(), &wire.Acquire{}, &wire.AttrReply{}, func(*Call, error) { o.hear("granted") })
		}()
		r := m.next(t, &wire.Acquire{})
		r.Reply(&wire.AttrReply{}, nil, nil)
		if err := r.Conn().Call(t.Context(), &wire.Recall{}, nil, nil); err != nil {
			t.Fatal(err)
		}
		if err := <-done; err != nil {
			t.Fatal(err)
		}
	}
	heard := o.all()[3:] // behind describe, began, kept
	for i, what := range heard {
		if what != []string{"granted", "revoked"}[i%2] {
			t.Fatalf("%q", heard)
		}
	}
	if len(heard) != 200 {
		t.Errorf("%d events", len(heard))
	}
}

// The next master is told what is held only when the last word of the one before was heard.
func TestLastWord(t *testing.T) {
	addr := ports.Free(t)
	m := startMaster(t, addr, 7)
	s, o := connect(t, addr)
	installing, installed, done := make(chan bool), make(chan bool), make(chan error, 1)
	go func() {
		done <- s.Do(t.Context(), &wire.Acquire{}, &wire.AttrReply{}, func(*Call, error) {
			installing <- true
			<-installed
		})
	}()
	r := m.next(t, &wire.Acquire{})
	r.Reply(&wire.AttrReply{}, nil, nil)
	<-installing
	before := m.asks()
	r.Conn().Close()
	eventually(t, "a master is offered again", func() bool { return m.asks() > before })
	o.hear("granted")
	close(installed)
	if err := <-done; err != nil {
		t.Error(err)
	}
	eventually(t, "the session is taken up", func() bool { return s.connected() != nil && s.connected().Err() == nil })
	if want := []string{"describe", "began", "kept", "granted", "describe", "kept"}; !slices.Equal(o.all(), want) {
		t.Errorf("%q, want %q", o.all(), want)
	}
}

// When the master has ended the session, nobody can tell what became of what was sent. The rest is sent under
// numbers of the new session, but for queued changes, which speak of what only the old one knew.
func TestSessionIsLost(t *testing.T) {
	addr := ports.Free(t)
	m := startMaster(t, addr, 7)
	s, o := connect(t, addr)
	sent := s.make(t.Context(), "sent")
	m.next(t, &wire.Make{})
	m.stop()
	eventually(t, "the connection is lost", func() bool { return s.connected() == nil })
	unsent, queued := s.make(t.Context(), "unsent"), make(chan error, 1)
	eventually(t, "it waits for a master", func() bool { return s.Waiting() == 2 })
	req := &wire.Make{Name: "queued"}
	s.Number(req)
	s.Queue(&Call{Req: req, Reply: &wire.EntryReply{}, Install: func(_ *Call, err error) { queued <- err }})
	m = startMaster(t, addr, 8)
	if err := <-sent; !errors.Is(err, status.NoLease) {
		t.Errorf("sent: %v", err)
	}
	if err := <-queued; !errors.Is(err, status.Stale) {
		t.Errorf("queued: %v", err)
	}
	var got wire.Make
	m.next(t, &got).Reply(&wire.EntryReply{}, nil, nil)
	if err := <-unsent; err != nil || got.Name != "unsent" || got.Once != (wire.Once{Seq: 1}) {
		t.Errorf("%v, %+v", err, got)
	}
	if want := []string{"describe", "began", "kept", "describe", "lost", "describe", "began", "kept"}; !slices.Equal(o.all(), want) || s.ID() != 8 {
		t.Errorf("session %d, %q, want %q", s.ID(), o.all(), want)
	}
}

// A master of an earlier version gets a removal in the form that it knows.
func TestRemovalForAnEarlierMaster(t *testing.T) {
	addr := ports.Free(t)
	m := startMasterWithout(t, addr, 7, wire.Supported&^wire.Legacy)
	s, _ := connect(t, addr)
	done := make(chan error, 1)
	go func() {
		done <- s.Do(t.Context(), &wire.Remove{Name: "f", By: &wire.Remover{Pid: 1}}, nil, nil)
	}()
	var got wire.Remove
	m.next(t, &got).Reply(&wire.Empty{}, nil, nil)
	if err := <-done; err != nil || got.Name != "f" || got.Seq == 0 || got.By != nil {
		t.Errorf("%+v: %v", got, err)
	}
}

// A failover does not take a call to a master that lacks what it requires.
func TestRequiredFeatureAfterFailover(t *testing.T) {
	addr := ports.Free(t)
	m := startMaster(t, addr, 7)
	s, _ := connect(t, addr)
	ask := func() error {
		return s.Do(s.Requiring(t.Context(), wire.BindRoots, status.Perm), &wire.Admin{What: "confined"}, nil, nil)
	}
	done := make(chan error, 1)
	go func() { done <- ask() }()
	m.next(t, &wire.Admin{})
	m.stop()
	m = startMasterWithout(t, addr, 7, wire.Supported&^wire.Legacy)
	select {
	case r := <-m.asked:
		t.Fatalf("the earlier master gets a request of kind %v", r.Kind)
	case err := <-done:
		if later := ask(); !errors.Is(err, status.Perm) || !errors.Is(later, status.Perm) {
			t.Errorf("the call that was under way: %v; a later one: %v", err, later)
		}
	}
}

// A call that relies on a lost lock is not sent, whatever else it requires.
func TestRequiringKeepsTheFence(t *testing.T) {
	addr := ports.Free(t)
	m := startMaster(t, addr, 7)
	s, _ := connect(t, addr)
	ctx := s.Requiring(Fenced(t.Context(), func() error { return status.IO }), wire.BindRoots, status.Perm)
	done := make(chan error, 1)
	go func() { done <- s.Do(ctx, &wire.Admin{What: wire.AskShare}, nil, nil) }()
	select {
	case r := <-m.asked:
		t.Fatalf("the master gets a request of kind %v", r.Kind)
	case err := <-done:
		if !errors.Is(err, status.IO) {
			t.Error(err)
		}
	}
}

// A master of ff58a91 is asked whether all masters have notes; a newer one reports it with each ping.
func TestNotesOfAllMasters(t *testing.T) {
	for _, has := range []wire.Features{wire.Legacy, wire.Supported} {
		addr := ports.Free(t)
		startMasterWithout(t, addr, 7, wire.Supported&^has)
		s, _ := connect(t, addr)
		eventually(t, "notes may be written", s.Notes)
		if !s.Features().Has(wire.CreateCaps) || s.Features().Has(wire.TrashV2) != has.Has(wire.TrashV2) {
			t.Errorf("features %b with a master that has %b", s.Features(), has)
		}
	}
}
