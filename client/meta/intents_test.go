package meta

import (
	"bytes"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"

	"github.com/varvefs/varve/codec"
	"github.com/varvefs/varve/wire"
)

func opened(t testing.TB, mem []byte) *Intents {
	t.Helper()
	log, err := OpenIntents(mem)
	if err != nil {
		t.Fatal(err)
	}
	return log
}

// TestIntentsWrap: whoever opens the log finds what was not done, however often the ring has begun anew.
func TestIntentsWrap(t *testing.T) {
	mem := make([]byte, IntentsSize)
	log := opened(t, mem)
	log.Begin(9, "c")
	name := string(bytes.Repeat([]byte("n"), 250))
	var open []int
	file := make([]byte, IntentsSize)
	update := func() { log.Changes(false, func(offset int, b []byte) { copy(file[offset:], b) }) }
	for i := 0; i < 3*intentRing/300; i++ {
		if !log.room() {
			t.Fatal("no room")
		}
		open = append(open, log.Add(&wire.Make{Once: wire.Once{Seq: uint64(i)}, Name: name}))
		if len(open) > 1000 { // out of order
			k := rand.IntN(500)
			log.Done(open[k])
			open = slices.Delete(open, k, k+1)
		}
		if i%100 == 0 {
			update()
		}
	}
	update()
	log = opened(t, mem)
	_, copied, _ := opened(t, file).Pending()
	session, list, err := log.Pending()
	if err != nil || session != 9 || log.Cluster() != "c" || len(list) != len(open) { // none that is done comes again
		t.Fatalf("session %d of %q, %d changes of %d, %v", session, log.Cluster(), len(list), len(open), err)
	}
	if !reflect.DeepEqual(copied, list) {
		t.Errorf("the copy has %d changes of %d, or others", len(copied), len(list))
	}
	last := list[len(list)-1].(*wire.Make)
	if last.Seq != uint64(3*intentRing/300-1) || last.Name != name {
		t.Errorf("the last is %+v", last)
	}
	mem[8]++
	if _, err := OpenIntents(mem); err == nil {
		t.Error("a log of another version was opened")
	}
}

// TestIntentsWithFeatures: a record keeps the fields that a message has gained, and one without any is as in ff58a91.
func TestIntentsWithFeatures(t *testing.T) {
	log := opened(t, make([]byte, IntentsSize))
	want := []wire.Message{&wire.Make{Name: "a"}, &wire.Remove{Name: "b", By: &wire.Remover{Pid: 7}}, &wire.Rename{}}
	for _, m := range want {
		log.Add(m)
	}
	if _, got, err := log.Pending(); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("%+v: %v", got, err)
	}
	old := codec.Append([]byte{0x09, 0x01}, want[0])
	if !bytes.HasPrefix(log.ring[8:], old) || int(log.ring[0]) != len(old) {
		t.Errorf("record %x, want the body %x", log.ring[:8+len(old)], old)
	}
}

func FuzzIntent(f *testing.F) {
	log := opened(f, make([]byte, IntentsSize))
	for _, m := range []wire.Message{&wire.Make{Name: "a", Target: "t"}, &wire.Remove{Name: "b"}, &wire.Rename{}, &wire.SetAttr{Mode: 1}} {
		at := log.tail
		log.Add(m)
		f.Add(bytes.Clone(log.ring[at:log.tail]))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		m, n, err := decodeIntent(b)
		if err == nil && (n == 0 || n > uint64(len(b))+8) {
			t.Fatalf("%v of %d bytes", m, n)
		}
	})
}

// A file that has outlasted its session still has the number of an intent. That must not end one of the next session.
func TestIntentOfAnEndedSession(t *testing.T) {
	mem := make([]byte, IntentsSize)
	log := opened(t, mem)
	log.Begin(9, "c")
	old := log.Add(&wire.SetAttr{Ino: 5})
	log.Begin(10, "c")
	log.Add(&wire.Make{Name: "new"})
	log.Done(old)
	if _, list, err := opened(t, mem).Pending(); err != nil || len(list) != 1 {
		t.Errorf("%d changes are pending: %v", len(list), err)
	}
}
