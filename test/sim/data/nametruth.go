package data

import (
	"slices"

	"github.com/varvefs/varve/client/meta"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/mount/dircache"
)

// What a mount answers from its cache must be what the committed changelog says, after the async operations that programs
// were told have succeeded. Only while one of its own calls waits for a change of a name may it show either meaning.

// changing returns the last of a mount's unanswered changes of a name, or nil, and the meaning that an async one gives it.
func (m *mount) changing(name meta.Name) (*operation, inode.Ino) {
	for _, o := range slices.Backward(m.async.open) {
		if i := slices.Index(o.Names, name); i >= 0 {
			if o.Waits {
				return o, 0
			}
			return o, o.means(i)
		}
	}
	return nil, 0
}

// checkName judges the cached meaning of a name.
func (f *file) checkName(name string, ino inode.Ino) {
	w, at := f.m.w, meta.Name{Dir: f.ino, Name: name}
	own, want := f.m.changing(at)
	if own == nil {
		want, _ = w.truth.st.Lookup(f.ino, name)
		for _, m := range w.mounts {
			if o, means := m.changing(at); o != nil && !o.Waits && m.alive() && m.file(f.ino).caps.Holds(inode.W) {
				want = means
			}
		}
	}
	if ino != want && (own == nil || !own.Waits) {
		w.Failf("%s has cached %+v as inode %d, and it is %d", f.m.host, at, ino, want)
	}
}

// checkNext judges the entry that a cached listing has after a cookie, which is zero at the end. It must be the master's,
// so that a reader neither skips nor repeats an entry wherever it goes on.
func (f *file) checkNext(cookie uint64, got dircache.Entry) {
	m, w := f.m, f.m.w
	changing := func(name string) bool {
		o, _ := m.changing(meta.Name{Dir: f.ino, Name: name})
		return o != nil
	}
	inDir := func(at meta.Name) bool { return at.Dir == f.ino }
	if cookie == 0 && slices.ContainsFunc(m.async.open, func(o *operation) bool { return !o.Waits && slices.ContainsFunc(o.Names, inDir) }) {
		w.Failf("%s begins a listing of directory %d without its async operations", m.host, f.ino)
	}
	var want dircache.Entry
	w.truth.st.ReadDir(f.ino, cookie, 0, func(name string, cookie uint64, ino inode.Ino) bool {
		if !changing(name) {
			want = dircache.Entry{Name: name, Ino: ino, Cookie: cookie}
		}
		return want.Ino == 0
	})
	if changing(got.Name) && got.Cookie > want.Cookie {
		f.checkName(got.Name, got.Ino)
	} else if got != want {
		w.Failf("%s lists %+v after cookie %d of directory %d, and the master %+v", m.host, got, cookie, f.ino, want)
	}
}

// checkAttr judges the cached owner and target of an inode.
func (f *file) checkAttr() {
	w := f.m.w
	want, exists := w.truth.st.Attr(f.ino)
	if !f.proto.Async.Making && !w.truth.born[f.ino] {
		w.Failf("%s has cached inode %d of a lost history", f.m.host, f.ino)
	}
	if !exists || f.proto.Async.Making || f.owning > 0 {
		return
	}
	w.count(attrHits)
	if target, _ := w.truth.st.Target(f.ino); f.attr.Uid != want.Uid || f.target != nil && string(f.target) != target {
		w.Failf("%s has cached inode %d with owner %d and target %q, and it has %d and %q",
			f.m.host, f.ino, f.attr.Uid, f.target, want.Uid, target)
	}
}

// auditNames judges all that the mounts and their kernels would answer now, whether or not a program asks.
func (w *world) auditNames() {
	for _, m := range w.mounts {
		if !m.alive() {
			continue
		}
		counted := 0
		for _, dir := range w.files {
			f := m.directory(dir)
			f.auditNames()
			counted += f.names.Len()
		}
		if counted != m.counted {
			w.Failf("%s has %d names, and counts %d", m.host, counted, m.counted)
		}
	}
}

func (f *file) auditNames() {
	for _, name := range fewNames {
		if ino, known := f.names.Lookup(name); known {
			f.checkName(name, ino)
		}
		if ino, lent := f.lent[name]; lent {
			f.checkName(name, ino)
		}
	}
	for cookie, step := uint64(0), dircache.Show; step == dircache.Show; {
		var e dircache.Entry
		if e, step = f.names.Next(cookie); step == dircache.Show || step == dircache.End {
			f.checkNext(cookie, e)
		}
		if cookie = e.Cookie; !slices.Contains(fewNames, e.Name) {
			break // only padding follows
		}
	}
}
