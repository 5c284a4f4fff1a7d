package iosched

import (
	"slices"
	"testing"
)

// serve runs all jobs, each for the time that took says, and returns their order.
func serve(q *Queue[string], now Nanos, took func(job string) Nanos) (order []string) {
	for j, ok := q.Next(now); ok; j, ok = q.Next(now) {
		order = append(order, j)
		now += took(j)
		q.Done(now)
	}
	return order
}

func TestOneAtATime(t *testing.T) {
	var q Queue[string]
	q.AddRead("r", Read, 0, 0)
	q.AddWrite("w", Write)
	q.Next(0)
	if j, ok := q.Next(0); ok {
		t.Errorf("%s starts beside another job", j)
	}
}

func TestReadsAreSorted(t *testing.T) {
	var q Queue[string]
	for _, j := range []string{"c", "a", "d", "b"} {
		q.AddRead(j, Read, int64(j[0])<<30, 0)
	}
	if got := serve(&q, 0, func(string) Nanos { return millisecond }); !slices.Equal(got, []string{"a", "b", "c", "d"}) {
		t.Errorf("order %v", got)
	}
}

func TestStreamDoesNotStarveOthers(t *testing.T) {
	q := Queue[string]{head: 1 << 30}
	q.AddRead("behind", Read, 0, 0)
	for i := range int64(100) {
		q.AddRead("stream", Read, 1<<30+i<<23, 0)
	}
	if n := slices.Index(serve(&q, 0, func(string) Nanos { return 50 * millisecond }), "behind"); n > 5 {
		t.Errorf("a read is passed by %d of 50 ms each", n)
	}
}

func TestReadsAndWritesGetEqualTime(t *testing.T) {
	var q Queue[string]
	for range 100 {
		q.AddRead("r", Read, 0, 0)
		q.AddWrite("w", Write)
	}
	took := map[string]Nanos{"r": 40 * millisecond, "w": 160 * millisecond}
	writes := 0
	for _, j := range serve(&q, 0, func(j string) Nanos { return took[j] })[:50] {
		if j == "w" {
			writes++
		}
	}
	if writes != 10 {
		t.Errorf("%d of 50 jobs are writes, which take four times as long as reads", writes)
	}
}

func TestBackgroundGetsGapsAndItsShare(t *testing.T) {
	for busy, want := range map[bool]int{false: 400, true: 100} {
		var q Queue[string]
		done := 0
		for now := Nanos(0); now < 10000*millisecond; {
			if busy {
				q.Request(now, true)
			}
			if rest := q.Rest(Scrub, now); rest > 0 {
				now += min(rest, 10*millisecond)
				continue
			}
			q.AddRead("scrub", Scrub, 0, now)
			q.Next(now)
			now, done = now+25*millisecond, done+1
			q.Done(now)
		}
		if done != want {
			t.Errorf("busy %v: %d jobs of 25 ms in 10 s, want %d", busy, done, want)
		}
	}
}

func TestWaitingClientIsNotQuiet(t *testing.T) {
	var q Queue[string]
	q.Request(0, false)
	q.AddRead("client", Read, 0, 0)
	q.Charge(Repair, 500*millisecond, 2*quietAfter)
	if q.Rest(Repair, 2*quietAfter) == 0 {
		t.Error("repair goes on while a client's read waits for its turn")
	}
}
