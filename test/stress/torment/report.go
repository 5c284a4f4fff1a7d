package main

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/varvefs/varve/test/stress/calls"
	"github.com/varvefs/varve/test/stress/torment/model"
)

// shown is how many steps a report shows.
const shown = 60

// difference is the error for a result that disagrees with the model.
type difference struct {
	what string
	on   int
	off  int64 // of the first wrong byte, -1 if it is not about bytes
	n    int64 // length from the first to the last wrong byte
}

func (d *difference) Error() string { return d.what }

// compare checks the bytes that step s has read against the model, and returns a *difference if they are wrong.
func (f *file) compare(s model.Step, got []byte) error {
	want := f.history.Now().Read(s.Off, s.N)
	if bytes.Equal(got, want) {
		return nil
	}
	if len(got) != len(want) {
		return &difference{fmt.Sprintf("%v: %#x bytes instead of %#x", s, len(got), len(want)), s.On, -1, 0}
	}
	first, last, count, zeros := -1, 0, 0, true
	for i := range want {
		if got[i] != want[i] {
			if first < 0 {
				first = i
			}
			last = i
			count++
			zeros = zeros && got[i] == 0
		}
	}
	kind := f.known(s.Off, want, got)
	if zeros {
		kind = "zeros, " + kind
	}
	off, n := s.Off+int64(first), int64(last-first+1)
	return &difference{fmt.Sprintf("%v: %d wrong bytes in %#x..%#x, %s", s, count, off, off+n-1, kind), s.On, off, n}
}

// known looks for the wrong bytes in the file's earlier contents, and describes the result for the report.
func (f *file) known(off int64, want, got []byte) string {
	for i := len(f.made) - 1; i >= 0; i-- {
		was := make([]byte, len(want))
		copy(was, f.made[i].before.Read(off, int64(len(want))))
		same := true
		for j := range want {
			same = same && (got[j] == want[j] || got[j] == was[j])
		}
		if same {
			return fmt.Sprintf("as they were before step %d", i+1)
		}
	}
	return "not known from the last steps"
}

// report describes a failure: the error, the last steps, and where the wrong bytes are.
func (f *file) report(err error) string {
	text := f.steps(err)
	if d := new(difference); errors.As(err, &d) {
		f.a.gate.RLock()
		defer f.a.gate.RUnlock()
		_ = f.timed(func() error { text += f.where(d); return nil })
	}
	return text
}

// steps formats the error, the file's last steps, and the last kills of daemons.
func (f *file) steps(err error) string {
	var b strings.Builder
	fmt.Fprintf(&b, "seed %d, step %d: %v\nthe last steps:\n", f.seed, len(f.made), err)
	for i, d := range f.made {
		if i < len(f.made)-shown {
			continue
		}
		fmt.Fprintf(&b, "  %4d %9.4f %s\n", i+1, d.at.Seconds(), d.what)
	}
	fmt.Fprintf(&b, "  the mounts are %v\n", f.a.places(""))
	f.a.mu.Lock()
	defer f.a.mu.Unlock()
	for _, k := range f.a.kills[max(0, len(f.a.kills)-3):] {
		fmt.Fprintf(&b, "  a %s was killed at %.4f\n", k.role, k.at.Sub(f.born).Seconds())
	}
	return b.String()
}

// where rereads the wrong bytes in several ways, to find whether they are in the page cache, in the mount or on the
// chunkservers.
func (f *file) where(d *difference) string {
	var b strings.Builder
	look := func(name string, on int, via model.Via) (right bool) {
		s := model.Step{Op: model.Read, On: on, Via: via, N: f.history.Now().Size()}
		if d.off >= 0 {
			s.Off = d.off &^ 4095
			s.N = d.off + d.n - s.Off
		}
		err := f.read(s)
		what := "right"
		if err != nil {
			what = err.Error()
		}
		fmt.Fprintf(&b, "  %-28s %s\n", name, what)
		return err == nil
	}
	b.WriteString("the same bytes again:\n")
	pages := look("through the page cache:", d.on, model.Plain)
	mount, other := look("around the page cache:", d.on, model.Direct), false
	for on := range f.on {
		if on != d.on {
			other = look(fmt.Sprintf("on mount %d:", on+1), on, model.Direct)
		}
	}
	time.Sleep(2500 * time.Millisecond) // long enough for write-back
	stays := !look("2.5 s later:", d.on, model.Plain)
	_, _ = f.on[d.on].call(model.Step{Op: model.Fsync})
	_, _ = f.on[d.on].call(model.Step{Row: calls.Named("keep/DONTNEED/O_RDWR")})
	stored := look("after fsync, pages dropped:", d.on, model.Plain)
	b.WriteString("the wrong bytes ")
	switch {
	case !stored:
		b.WriteString("are on the chunkservers")
	case pages && mount:
		b.WriteString("were there for a moment")
	case mount:
		b.WriteString("are in the page cache")
	case other || len(f.on) == 1:
		b.WriteString("are in the mount")
	default:
		b.WriteString("were in several mounts")
	}
	if stored && !stays {
		b.WriteString(", until all was written back")
	}
	b.WriteString("\n")
	return b.String()
}
