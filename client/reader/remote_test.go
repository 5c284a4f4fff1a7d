package reader

import (
	"testing"
)

// startRemote begins a read of 4 KiB as a Remote; the channel gets what its callback is told.
func startRemote(t *testing.T, r *Reader, f File, off int64) (rd *Read, p []byte, there <-chan bool) {
	t.Helper()
	p = make([]byte, 4096)
	f.Lock()
	planned := r.Plan(f, new(Stream), p, off)
	f.Unlock()
	q := planned.Remote()
	if q == nil {
		t.Fatal("one request does not bring it")
	}
	told := make(chan bool, 2)
	if conn := q.Start(func(there bool) { told <- there }); conn != nil {
		conn.Flush()
	}
	return &planned, p, told
}

// TestRemote: the callback has the bytes; where the first replica is damaged, silent or gone, Do has those of the other one.
func TestRemote(t *testing.T) {
	data := random(blockSize)
	for name, fault := range map[string]func(*testServer) (mend func()){
		"well":    func(*testServer) func() { return nil },
		"damaged": func(s *testServer) func() { s.damaged.Store(true); return func() {} },
		"silent":  (*testServer).holdReads,
		"gone":    func(s *testServer) func() { _ = s.srv.Close(); return func() {} },
	} {
		at := []*testServer{startServer(t, data), startServer(t, data)}
		r, f := newTestReader(t, func(cfg *Config) { cfg.NoShort = true }, at...)
		first := at[0]
		if r.rank(&f.loc, 0)[0].Addr() != first.srv.Addr().String() {
			first = at[1]
		}
		mend := fault(first)
		rd, p, told := startRemote(t, r, f, 8192)
		there := <-told
		if there && mend != nil && name != "gone" {
			t.Errorf("%s: the bytes are said to be there", name)
		}
		if !there { // on a busy machine a replica that is well may be late
			if err := rd.Do(bg); err != nil {
				t.Fatalf("%s: %v", name, err)
			}
		}
		same(t, p, data[8192:][:4096])
		if mend != nil {
			mend()
		}
		if len(told) > 0 || r.met.bytes.Get() != 4096 {
			t.Errorf("%s: %d more callbacks, %d bytes counted", name, len(told), r.met.bytes.Get())
		}
	}
}

// TestNoRemote: a read that needs the master, or ends in zeros, takes the usual way.
func TestNoRemote(t *testing.T) {
	r, f := newTestReader(t, func(cfg *Config) { cfg.NoShort = true }, startServer(t, random(blockSize)))
	for _, change := range []func(){func() { f.unknown = true }, func() { f.unknown, f.loc.Valid = false, 9000 }} {
		change()
		rd := r.Plan(f, new(Stream), make([]byte, 4096), 8192)
		if rd.Remote() != nil {
			t.Errorf("a Remote for %+v", f.loc)
		}
	}
}
