package state

import (
	"reflect"
	"testing"
)

func TestCommandsAreKeptUntilAnswered(t *testing.T) {
	s := New(1)
	ses := s.Apply(&Entry{Op: &SessionOpen{}}).Session
	log := func(k Checkpoint) {
		k.Session = ses
		e := Entry{Op: &Nop{}, Checkpoint: &k}
		decoded, _, err := DecodeEntry(AppendEntry(nil, &e))
		if err != nil || !reflect.DeepEqual(decoded, e) {
			t.Fatalf("%v became %v: %v", &e, &decoded, err)
		}
		s.Apply(&decoded)
	}
	has := func(seq uint64) bool { _, ok := CommandsOf(s, ses).Get(seq); return ok }
	log(Checkpoint{Seq: 1, Progress: "x"})
	log(Checkpoint{Seq: 2, Key: 9, Stage: StagePaused})
	seq := uint64(3)
	for ; seq < 2*maxReplies; seq++ {
		s.Apply(&Entry{Session: ses, Seq: seq, Op: &Nop{}})
	}
	log(Checkpoint{Seq: 1, Progress: "y"})
	if k, _ := CommandsOf(s, ses).Get(1); k.Succeeded != 2 || k.Progress != "y" {
		t.Fatalf("after many other changes: %+v", k)
	}
	if s.Apply(&Entry{Session: ses, Seq: seq, Done: seq - 1, Op: &Nop{}}); has(1) || !has(2) {
		t.Fatal("only the paused command outlives its answer")
	}
	if log(Checkpoint{Seq: seq + 1, Key: 9}); has(2) {
		t.Fatal("the next part has not replaced it")
	}
	for i := range uint64(maxCommands) {
		log(Checkpoint{Seq: seq + 2 + i})
	}
	if all := CommandsOf(s, ses); has(seq+1) || !all.Forgotten(seq+1) || !has(seq+2) || all.Forgotten(seq+2) {
		t.Fatal("beyond the limit the oldest must be known as forgotten")
	}
	if s.Apply(&Entry{Op: &SessionClose{ID: ses}}); len(s.commands) > 0 {
		t.Fatal("commands outlive their session")
	}
}
