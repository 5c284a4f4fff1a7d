package chunks

import (
	"iter"
	"maps"
	"slices"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/internal/wait"
	"github.com/varvefs/varve/wire"
)

// rootsEvery is the least time between two orders about roots. Each goes to all chunkservers, and makes the mounts of
// those roots ask again for the locations that they read from.
const rootsEvery = time.Second

// Tokens signs the tokens of mounts, and voids those of credentials before they expire (wire.VoidTokens):
//
//   - for writing, on the chunkservers of a lease as soon as that ends or goes into recovery;
//   - for reading, on all chunkservers within rootsEvery after a file has left a root;
//   - all of them, on a chunkserver that is new to this leader or has been away. So nothing here has to be stored.
//
// An honest mount that is refused asks for another token.
type Tokens struct {
	*term
	servers *Servers
	orders  *orders

	serial  uint64                // of the last bound token
	writers map[chunk.ID]*writer  // leases for which a bound token is out
	given   map[inode.Ino]bool    // roots for which a token is out that is not void, or about to be
	left    map[inode.Ino]uint64  // roots that a file has left, with the serial at that time; no order says so yet
	told    time.Time             // of roots, last
	greeted map[chunk.Server]Conn // on which each has got its first order
	unsent  map[chunk.Server]*voiding
	pending []*voiding // unsent or unanswered, oldest first
}

// written is the file of a lease, and the root of the credential that has it.
type written struct{ ino, root inode.Ino }

// writer is what the bound tokens for one lease have named.
type writer struct {
	written
	servers []chunk.Server
}

// voiding is an order for which others may wait.
type voiding struct {
	wire.VoidTokens
	files   []written // of its leases
	waiters []func()
}

func newTokens(t *term, servers *Servers, orders *orders) *Tokens {
	return &Tokens{
		term: t, servers: servers, orders: orders,
		writers: map[chunk.ID]*writer{}, given: map[inode.Ino]bool{}, left: map[inode.Ino]uint64{},
		greeted: map[chunk.Server]Conn{}, unsent: map[chunk.Server]*voiding{},
	}
}

// issue notes a bound token that is about to be signed, and returns its serial.
func (t *Tokens) issue(root inode.Ino, loc *wire.ChunkLoc, write bool) uint64 {
	t.serial++
	t.given[root] = true
	if !write {
		return t.serial
	}
	w := t.writers[loc.Chunk]
	if w == nil {
		info, _ := t.host.State().Chunk(loc.Chunk)
		w = &writer{written: written{info.Ino, root}}
		t.writers[loc.Chunk] = w
	}
	for _, r := range loc.Replicas {
		if !slices.Contains(w.servers, r.Server) {
			w.servers = append(w.servers, r.Server)
		}
	}
	return t.serial
}

// greet voids all tokens on a connected chunkserver, unless that was done on its present connection.
func (t *Tokens) greet(s *server) {
	if t.greeted[s.id] == s.conn {
		return
	}
	t.greeted[s.id] = s.conn
	v := &voiding{VoidTokens: wire.VoidTokens{All: true, Serial: t.serial}}
	t.pending = append(t.pending, v)
	t.send(s.id, v)
}

// endLease voids the bound tokens of a lease, if there are any. For reads see wire.VoidLease. The leases that end in
// one step share their orders.
func (t *Tokens) endLease(id chunk.ID, reads bool) {
	w := t.writers[id]
	if w == nil {
		return
	}
	delete(t.writers, id)
	for _, server := range w.servers {
		v := t.unsent[server]
		if v == nil || len(v.Leases) == wire.MaxVoided {
			v = &voiding{}
			t.unsent[server], t.pending = v, append(t.pending, v)
			t.host.Later(func() {
				delete(t.unsent, server)
				t.send(server, v)
			})
		}
		v.Leases = append(v.Leases, wire.VoidLease{Chunk: id, Serial: t.serial, Reads: reads})
		v.files = append(v.files, w.written)
	}
}

// send sends a pending order, and resumes those who wait for it when it is in force or its chunkserver is away.
func (t *Tokens) send(to chunk.Server, v *voiding) {
	t.order(to, &v.VoidTokens, func() {
		i := slices.Index(t.pending, v)
		t.pending = slices.Delete(t.pending, i, i+1)
		for _, resume := range v.waiters {
			resume()
		}
	})
}

// order sends m to a chunkserver that has been greeted. One that does not take it is dropped, and greeted again when it
// registers.
func (t *Tokens) order(to chunk.Server, m *wire.VoidTokens, done func()) {
	s := t.servers.byID[to]
	if !s.connected() || t.greeted[to] != s.conn || t.rollback.Behind() {
		done()
		return
	}
	conn, order := s.conn, *m
	order.Epoch = t.host.Epoch()
	t.orders.send(to, revokeLimit, &order, nil, func(err error) {
		if err != nil && conn.Err() == nil {
			t.log.Warn("chunkserver does not confirm that tokens are void; it has to register again",
				"server", to, "addr", s.addr, "err", err)
			conn.Close()
		}
		done()
	})
}

// Await makes g wait until no connected chunkserver takes a write to a matching file under a lease that has ended.
func (t *Tokens) Await(g *wait.Group, match func(file, root inode.Ino) bool) {
	for _, v := range t.pending {
		if v.All || slices.ContainsFunc(v.files, func(w written) bool { return match(w.ino, w.root) }) {
			v.waiters = append(v.waiters, g.Add())
		}
	}
}

// Roots yields the roots of credentials that may have tokens for reading. Leave may be called meanwhile.
func (t *Tokens) Roots() iter.Seq[inode.Ino] { return maps.Keys(t.given) }

// Idle reports whether there are no Roots.
func (t *Tokens) Idle() bool { return len(t.given) == 0 }

// Has reports whether a directory is one of Roots.
func (t *Tokens) Has(root inode.Ino) bool { return t.given[root] }

// Leave notes that a file has left one of Roots.
func (t *Tokens) Leave(root inode.Ino) {
	delete(t.given, root)
	t.left[root] = t.serial
}

// tick tells the chunkservers of the roots that files have left.
func (t *Tokens) tick() {
	if len(t.left) == 0 || t.host.Now().Sub(t.told) < rootsEvery {
		return
	}
	var roots []wire.VoidRoot
	for _, root := range slices.Sorted(maps.Keys(t.left)) {
		roots = append(roots, wire.VoidRoot{Root: root, Serial: t.left[root]})
	}
	clear(t.left)
	t.told = t.host.Now()
	for part := range slices.Chunk(roots, wire.MaxVoided) {
		for _, s := range t.servers.sorted() {
			t.order(s.id, &wire.VoidTokens{Roots: part}, func() {})
		}
	}
}
