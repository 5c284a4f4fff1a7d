package master

import (
	"errors"
	"strings"
	"testing"

	"github.com/varvefs/varve/internal/data/class"
	"github.com/varvefs/varve/master/internal/chunks"
	"github.com/varvefs/varve/status"
)

// onLoop runs f on the master's loop.
func onLoop(m *Master, f func(*loop)) {
	done := make(chan struct{})
	m.in.post(func(l *loop) {
		defer close(done)
		f(l)
	})
	<-done
}

// TestCopiedDirectories: of two chunkservers with one identity the first one stays, and the
// operator is told of the other one.
func TestCopiedDirectories(t *testing.T) {
	m := startMaster(t, testConfig(t, t.TempDir()))
	first, second := newChunkd(t, m, 5), newFake(t, 5)
	second.pid = 77
	if err := second.enter(m); !errors.Is(err, status.Busy) || !strings.Contains(err.Error(), "copy") {
		t.Fatalf("the copy is answered with %v", err)
	}
	if first.conn.Err() != nil {
		t.Fatal("the first one was thrown out")
	}
	problem(t, m, "identity 0000000000000005: the one at "+first.addr+", and another one at "+second.addr)
	first.die()
	if err := second.enter(m); err != nil {
		t.Fatalf("the first one is gone, and the second one is answered with %v", err)
	}
}

// TestSharedAddress: two chunkservers cannot be found at one address.
func TestSharedAddress(t *testing.T) {
	m := startMaster(t, testConfig(t, t.TempDir()))
	first, second := newChunkd(t, m, 5), newFake(t, 6)
	second.addr = first.addr
	if err := second.enter(m); !errors.Is(err, status.Busy) || !strings.Contains(err.Error(), "chunkd.advertise") {
		t.Fatalf("the second one is answered with %v", err)
	}
	problem(t, m, "Two chunkservers have the address "+first.addr)
}

// TestOutOfReach: a chunkserver that is not where mounts are sent to is a problem, and nothing is
// placed on it while others have room.
func TestOutOfReach(t *testing.T) {
	t.Parallel()
	m := startMaster(t, testConfig(t, t.TempDir()))
	lost := newFake(t, 5)
	lost.addr = newFake(t, 7).addr // where another one answers, which this master does not know
	if err := lost.enter(m); err != nil {
		t.Fatal(err)
	}
	newChunkd(t, m, 6)
	problem(t, m, "Chunkserver 0000000000000005 is connected, but others do not reach it at "+lost.addr)
	onLoop(m, func(l *loop) {
		for range 20 {
			var place chunks.Placed
			if err := l.chunks.Placer.First(&place, 1, class.Of(1), &chunks.SmallFiles{}); err != nil || place[0][0] != 6 {
				t.Errorf("placed on %v: %v", place, err)
			}
		}
		var place chunks.Placed
		if err := l.chunks.Placer.First(&place, 1, class.Of(2), &chunks.SmallFiles{}); err != nil || len(place[0]) != 2 {
			t.Errorf("with two copies placed on %v: %v", place, err)
		}
	})
}
