package fair

import (
	"testing"
	"time"
)

// charged returns an account with a limit of 1 MB/s, and the charge for its first request.
func charged(t *testing.T, bytes int64) (*Account[int, int], Charge) {
	t.Helper()
	a := new(Account[int, int])
	a.Reset(1e6)
	a.Add(0, 0, bytes, 0)
	c, due := a.Due(0)
	if !due {
		t.Fatal("the first request is not charged")
	}
	return a, c
}

// withWindow returns an account that has paid as the only server, and owes nothing.
func withWindow(t *testing.T) (a *Account[int, int], window int64) {
	t.Helper()
	a, _ = charged(t, 1)
	a.Paid(1, 0)
	if _, served := a.Next(0); !served || a.window(0) == 0 {
		t.Fatal("a payment opens no window")
	}
	return a, a.window(0)
}

// Else each new server would add the whole rate while there is no leader.
func TestServerThatDoesNotKnowItsPart(t *testing.T) {
	a, c := charged(t, 1000)
	wait := a.Alone(c)
	if a.Paid(0, 0); wait < 100*time.Millisecond || a.window(0) != 0 {
		t.Errorf("it waits %v, and then has a window of %d bytes", wait, a.window(0))
	}
}

func TestWindowShrinksUnderALargeRequest(t *testing.T) {
	a, window := withWindow(t)
	a.Add(0, 0, 2*window, 0)
	_, due := a.Due(0)
	if a.Paid(500, 0); !due || a.window(0) >= window {
		t.Fatalf("charged: %v; the window has gone from %d to %d bytes", due, window, a.window(0))
	}
	if _, served := a.Next(0); !served {
		t.Error("the request has to pay again")
	}
}

func TestSmallDebtIsPaidWhenTheWindowEnds(t *testing.T) {
	a, window := withWindow(t)
	served := a.Add(0, 0, window/4, 0)
	if _, due := a.Due(0); !served || due {
		t.Fatalf("within the window: served: %v, charged: %v", served, due)
	}
	if c, _ := a.Due(WindowLife); c.Bytes != uint64(window/4) {
		t.Errorf("%d of %d bytes are charged", c.Bytes, window/4)
	}
}
