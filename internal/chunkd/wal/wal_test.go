package wal

import (
	"bytes"
	"encoding/hex"
	"math/rand/v2"
	"testing"
	"testing/synctest"

	"github.com/varvefs/varve/engine"
	"github.com/varvefs/varve/engine/sim"
)

func TestRecordFormat(t *testing.T) {
	b := make([]byte, engine.Align)
	h := header{id: 0x1122334455667788, number: 5, tag: 9, before: 8, length: uint32(copy(b[headerSize:], "abc"))}
	h.put(b)
	const want = "56525657e3bc59b1010000000300000088776655443322110500000000000000" +
		"09000000000000000800000000000000b73f4b36000000000000000000000000616263"
	if got := hex.EncodeToString(bytes.TrimRight(b, "\x00")); got != want {
		t.Errorf("encoded as %s", got)
	}
	if got, ok := decodeHeader(b); !ok || got != h {
		t.Errorf("decoded %+v, %v", got, ok)
	}
}

// TestRing writes many laps with records of all sizes, and after each record cuts the power while the next is written.
func TestRing(t *testing.T) {
	rnd, disk := rand.New(rand.NewPCG(1, 2)), sim.New(sim.Config{Mode: sim.Manual})
	stepped := func(disk *sim.Disk) *Device {
		d := New(disk, MinSize)
		d.Do = func(f engine.File, kind engine.Kind, buf []byte, off int64) error {
			op := &engine.Op{Kind: kind, Buf: buf, Off: off, Done: func(*engine.Op) {}}
			f.Submit(op)
			disk.Drain()
			return op.Err
		}
		return d
	}
	l, err := stepped(disk).Create(1, 100, nil)
	if err != nil {
		t.Fatal(err)
	}
	var kept [][]byte // of the tags from 'from' on
	from, full := uint64(1), 0
	for range 1000 {
		payload := bytes.Repeat([]byte{byte(rnd.Uint32())}, 1+rnd.IntN(20000))
		op, ok := l.Begin(from+uint64(len(kept)), len(payload), func(b []byte) { copy(b, payload) })
		if ok {
			op.Done = func(*engine.Op) {}
			l.File().Submit(op)
			got, err := stepped(disk.CrashClone(sim.Random(rnd.Uint64()))).Read(Wanted{Disk: 1, ID: l.ID(), Durable: l.Durable(), From: from})
			all := bytes.Join(got, nil)
			if kept = append(kept, payload); err != nil || !bytes.Equal(all, bytes.Join(kept, nil)) && !bytes.Equal(all, bytes.Join(kept[:len(kept)-1], nil)) {
				t.Fatalf("read %d of %d records: %v", len(got), len(kept), err)
			}
			if disk.Drain(); l.End(op) != nil {
				t.Fatal(op.Err)
			}
		} else if full++; len(kept) == 0 {
			t.Fatal("an empty log has no room")
		}
		if !ok || rnd.IntN(4) == 0 {
			n := 1 + rnd.IntN(len(kept))
			from, kept = from+uint64(n), kept[n:]
			l.Release(from - 1)
		}
	}
	if l.Forget(); full == 0 || l.conn.device.Stats().Backlog != 0 {
		t.Errorf("it was full %d times; in the end %+v", full, l.conn.device.Stats())
	}
}

// stuck is an SSD that hangs until a channel is closed.
type stuck struct {
	engine.Disk
	until chan struct{}
}

func (s stuck) Remove(name string) error { <-s.until; return s.Disk.Remove(name) }

func TestSSDHangsAtTheStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ssd := stuck{sim.New(sim.Config{}), make(chan struct{})}
		defer close(ssd.until)
		d := New(ssd, MinSize)
		if _, err := d.Create(1, 1, nil); err == nil || d.Err() == nil {
			t.Error("a log was made")
		}
	})
}

func FuzzRead(f *testing.F) {
	b := make([]byte, engine.Align)
	(&header{id: 1, number: 2, tag: 3, length: 4}).put(b)
	f.Add(b[:headerSize+4], uint64(2))
	f.Fuzz(func(t *testing.T, b []byte, from uint64) {
		file := make([]byte, MinSize)
		copy(file, b)
		records, err := scan(plainFile{bytes.NewReader(file)}, MinSize)
		if err != nil {
			t.Fatal(err)
		}
		if payloads, _ := (Wanted{From: from}).choose(records); len(payloads) > len(records) {
			t.Fatalf("%d payloads of %d records", len(payloads), len(records))
		}
	})
}
