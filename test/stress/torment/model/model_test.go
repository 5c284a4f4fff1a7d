package model

import (
	"bytes"
	"math/rand/v2"
	"testing"

	"github.com/varvefs/varve/test/stress/calls"
)

// plain is a file as a byte slice: the reference against which Image is tested.
type plain []byte

func (p plain) write(off int64, data []byte) plain {
	if len(data) > 0 {
		p = p.resize(max(len(p), int(off)+len(data)))
		copy(p[off:], data)
	}
	return p
}

func (p plain) resize(n int) plain {
	return append(p[:min(n, len(p)):min(n, len(p))], make([]byte, max(0, n-len(p)))...)
}

func TestImage(t *testing.T) {
	rnd := rand.New(rand.NewPCG(1, 1))
	const top = 5 * pageSize
	var m Image
	var p plain
	for i := range 5000 {
		off, n := rnd.Int64N(top), rnd.Int64N(2*pageSize)
		old, was := m, bytes.Clone(p)
		switch rnd.IntN(4) {
		case 0, 1:
			data := bytes.Repeat([]byte{byte(i)}, int(n))
			m, p = m.Write(off, data), p.write(off, data)
		case 2:
			m, p = m.Resize(off), p.resize(int(off))
		case 3:
			m = m.Zero(off, n)
			clear(p[min(off, int64(len(p))):min(off+n, int64(len(p)))])
		}
		if m.Size() != int64(len(p)) || !bytes.Equal(m.Read(0, 2*top), p) {
			t.Fatalf("step %d: the image is not what the slice is", i)
		}
		if !bytes.Equal(old.Read(0, 2*top), was) {
			t.Fatalf("step %d changed the old image", i)
		}
		first := bytes.IndexFunc(p, func(r rune) bool { return r != 0 })
		if off, found := m.Data(0, top); found != (first >= 0) || found && p[off] == 0 {
			t.Fatalf("step %d: data at %d, %v; the first is at %d", i, off, found, first)
		}
	}
}

func write(on int, off int64, text string) Step {
	return Step{Op: Write, On: on, Off: off, N: int64(len(text)), Data: []byte(text)}
}

// TestHistory checks which contents and sizes History allows after a mount's process was killed.
func TestHistory(t *testing.T) {
	for _, x := range []struct {
		name        string
		steps       []Step
		least, most int64
		right       []string // may be found when mount 0 was killed
		wrong       []string
	}{
		{"synced", []Step{write(0, 0, "aaaa"), {Op: Fsync}}, 4, 4, []string{"aaaa"}, []string{"\x00aaa", "baaa"}},
		{"overwritten", []Step{write(0, 0, "aaaa"), {Op: Fsync}, write(0, 1, "bb"), write(0, 2, "cc")}, 4, 4,
			[]string{"aaaa", "abba", "abcc", "aaca", "aabc"}, []string{"bbcc", "acca", "ab\x00c"}},
		{"cut", []Step{write(0, 0, "aaaa"), {Op: Fsync}, {Op: Resize, Off: 1}, {Op: Resize, Off: 3}}, 1, 4,
			[]string{"a", "aaa", "a\x00\x00", "aaaa"}, []string{"\x00\x00\x00"}},
		{"partly durable", []Step{write(0, 0, "aaaa"), {Op: Fsync}, write(0, 0, "bbbb"), {Op: Write, Row: calls.Named("write/pwrite/O_DSYNC"), Off: 1, N: 2, Data: []byte("cc")}}, 4, 4,
			[]string{"acca", "bccb"}, []string{"aaaa", "bbbb"}},
		{"the other mount syncs", []Step{write(0, 0, "aa"), {Op: Fsync, On: 1}}, 0, 2, []string{"", "aa", "\x00a"}, []string{"ba"}},
	} {
		h := NewHistory(2)
		for _, s := range x.steps {
			h.Do(s)
		}
		if least, most := h.Sizes(); least != x.least || most != x.most {
			t.Errorf("%s: sizes %d to %d, want %d to %d", x.name, least, most, x.least, x.most)
		}
		for _, text := range x.right {
			if n, first := h.Unexplained(0, []byte(text)); n != 0 {
				t.Errorf("%s: %q: %d bytes from %d on are not explained", x.name, text, n, first)
			}
		}
		for _, text := range x.wrong {
			if n, _ := h.Unexplained(0, []byte(text)); n == 0 {
				t.Errorf("%s: %q is taken for right", x.name, text)
			}
		}
	}
}

// A seed always gives the same steps, each step is valid for the file, and 60 seeds together use every Op.
func TestPlanner(t *testing.T) {
	seen := map[Op]bool{}
	for seed := range uint64(60) {
		p, again := NewPlanner(seed, 2, nil), NewPlanner(seed, 2, nil)
		var m Image
		loose := -1
		for range 100 {
			s := p.Next(m.Size())
			if s2 := again.Next(m.Size()); s.String() != s2.String() || !bytes.Equal(s.Data, s2.Data) {
				t.Fatalf("seed %d: %v, then %v", seed, s, s2)
			}
			seen[s.Op] = true
			end := s.Off + s.N
			switch {
			case s.Data != nil && s.N != int64(len(s.Data)),
				s.Op == Append && s.Off != m.Size(),
				(s.Op == Store || s.Op == Load) && (s.N == 0 || end > m.Size()),
				s.Op == Copy && (s.N == 0 || s.From+s.N > m.Size() || s.From < end && s.Off < s.From+s.N),
				s.Via == Direct && s.Op == Write && (s.Off|s.N)%pageSize != 0,
				loose >= 0 && s.On != loose && s.Op != Pause:
				t.Fatalf("seed %d: %v in a file of %#x bytes", seed, s, m.Size())
			}
			if s.Op == Store && !s.Msync {
				loose = s.On
			} else if s.SyncsAll() && s.On == loose {
				loose = -1
			}
			m = s.Apply(m)
		}
	}
	for _, k := range kinds() {
		for _, op := range k.ops {
			if !seen[op] {
				t.Errorf("no step is %s", op)
			}
		}
	}
}

// Asked for some ops only, the planner uses no others.
func TestOnly(t *testing.T) {
	only := []Op{Write, Resize}
	for seed := range uint64(50) {
		p := NewPlanner(seed, 1, only)
		var m Image
		for range 50 {
			s := p.Next(m.Size())
			switch s.Op {
			case Write, Resize, Read, Close:
			default:
				t.Fatalf("seed %d: %v", seed, s)
			}
			m = s.Apply(m)
		}
	}
}

// Planner.Whole also covers the bytes that appends have put beyond the window.
func TestWhole(t *testing.T) {
	for seed := range uint64(50) {
		p := NewPlanner(seed, 2, nil)
		size := p.base + window + 2*most
		all := p.Whole(size)
		if last := all[len(all)-1]; last.Off != p.base || last.Off+last.N != size {
			t.Errorf("seed %d: %v of %#x bytes", seed, last, size)
		}
	}
}
