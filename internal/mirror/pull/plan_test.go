package pull

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/data/delta"
	"github.com/varvefs/varve/internal/mirror/send"
	"github.com/varvefs/varve/wire"
)

// snaps makes a snapshot of each letter. A capital was not received, and a blank begins another day.
func snaps(letters string) (list []wire.SnapInfo) {
	for day, word := range strings.Split(letters, " ") {
		for _, c := range []byte(word) {
			list = append(list, wire.SnapInfo{
				ID: inode.SnapID(len(list) + 1), Name: string(c), UUID: delta.UUID{c - '-'}, Received: c >= 'a',
				Time: int64(day) * int64(24*time.Hour),
			})
		}
	}
	return list
}

func viewOf(target, source string) *view {
	v := &view{&wire.Mirror{}, snaps(target), snaps(source)}
	if target != "" {
		v.Newest = &v.target[len(v.target)-1]
	}
	return v
}

func TestPlan(t *testing.T) {
	for _, c := range []struct {
		target, source, receipt string
		closed                  bool
		Options
		want string // base and snapshot, or the flag that the refusal names
	}{
		{source: "a", want: "--"},
		{target: "ab", source: "abc", want: "b-"},
		{target: "ab", source: "abc", receipt: "bc", want: "bc"},
		{target: "ab", source: "ab", receipt: "bc", want: "b-"},
		{target: "ab", source: "ac", receipt: "bc", want: "--rollback"},
		{target: "ab", source: "a", Options: Options{Rollback: true}, want: "a-"},
		{target: "ab", source: "c", Options: Options{Rollback: true}, want: "--anew"},
		{target: "ab", source: "abc", receipt: "bc", Options: Options{Anew: true}, want: "--"},
		{target: "ab", source: "c", receipt: "-c", want: "-c"},
		{target: "abX", source: "a", want: "a-"},
		{target: "abX", source: "c", want: "--anew"},
		{target: "ab", source: "abX", closed: true, want: "bX"},
		{target: "ab", source: "aba", closed: true, want: "--rollback"},
		{target: "ab", source: "aba", closed: true, Options: Options{Rollback: true}, want: "aa"},
	} {
		v := viewOf(c.target, c.source)
		if r := snaps(c.receipt); r != nil {
			v.Receipt = new(wire.Receipt)
			v.Receipt.Base.UUID, v.Receipt.Snap.UUID, v.Receipt.Start.Delta = r[0].UUID, r[1].UUID, delta.UUID{1}
		}
		p, err := v.plan(c.Options)
		if c.closed && err == nil {
			p, err = v.planClosed(p, c.Options)
		}
		got := []byte("--")
		for i, s := range []*wire.SnapInfo{p.base, p.snap} {
			if s != nil {
				got[i] = s.Name[0]
			}
		}
		if err == nil && string(got) != c.want || err != nil && !strings.Contains(err.Error(), c.want+"'") {
			t.Errorf("%+v: %s, %v", c, got, err)
		}
	}
}

func TestSurplus(t *testing.T) {
	v := viewOf("abc de fghi", "abcdefghijk")
	v.target[1].Holds = []wire.SnapHold{{Name: verifyHold + "1"}}
	got := ""
	for _, s := range v.surplus(v.source, plan{snap: &v.source[10]}) {
		got += s.Name
	}
	if got != "acegj" {
		t.Errorf("the source loses %s", got)
	}
}

func TestSchedule(t *testing.T) {
	now := time.Unix(1e9, 0)
	s, m := schedule{last: now}, viewOf("a", "a").Mirror
	m.Every = 900
	next := func(want time.Duration, why string) {
		t.Helper()
		begin := now
		for !s.due(m, now) {
			now = now.Add(time.Second)
		}
		if got := now.Sub(begin); got != want {
			t.Errorf("%s: due after %v, not %v", why, got, want)
		}
	}
	next(15*time.Minute, "the master's clock stands still")
	m.Age = 1e6
	s.succeeded(now, true)
	next(0, "an old snapshot was resumed")
	s.succeeded(now, true)
	next(15*time.Minute, "the source fails in each round")
	s.succeeded(now, false)
	next(15*time.Minute, "a closed source has nothing new")
	for i := range 100 {
		s.failed(errors.New("no link"), now)
		next(min(time.Second<<min(i, 10), maxBackoff), "it fails")
	}
	for begin := now; !s.giveUp; next(maxBackoff, "a file is unreadable") {
		if s.failed(&send.UnreadableError{}, now); s.giveUp != (now.Sub(begin) >= unreadablePatience) {
			t.Fatalf("after %v: %+v", now.Sub(begin), s)
		}
	}
	s.succeeded(now, false)
	m.Limit++
	if next(0, "the settings have changed"); s.giveUp {
		t.Error("the next unreadable file is given up at once")
	}
}

func TestAnotherSampleEndsNoAlert(t *testing.T) {
	for sample, want := range map[float64]uint64{0.03: 2, 1: 0} {
		if v := unrefuted(wire.Verification{Sample: sample}, &wire.Verification{Differences: 2}); v.Differences != want {
			t.Errorf("%+v", v)
		}
	}
}
