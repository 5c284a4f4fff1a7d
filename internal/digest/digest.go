// Package digest lets voters find out that they have not applied the same changelog.
//
// Each voter folds the entries that it applies into a hash chain, which images carry on. The chain is zero up to the
// first entry that begins with BeginOp, so it depends on the changelog alone, and not on when a voter was upgraded or
// started. Masters add a hash of the totals of their tree, which also shows many older differences, and entries that had
// different effects. Heartbeats have the newest digest, and the receiver compares it with its own at that index.
//
// A master, a metalogger and each voter of the simulation own one History. Its lock is a leaf.
package digest

import (
	"encoding/binary"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/wire"
)

// BeginOp is state.OpBeginDigest. A metalogger decodes no entry, and knows it by the first two bytes.
const BeginOp = 300

const (
	// kept is how many digests a voter remembers at least: those of some seconds under full load.
	kept = 1 << 14
	// verdictLife is how long a silent voter counts. It covers a restart, and lets an operator settle a tie by a stop.
	verdictLife = 30 * time.Second
)

// Of hashes numbers. It never returns 0.
func Of(numbers ...uint64) (sum uint64) {
	for _, n := range numbers {
		sum = (sum ^ n) * 0x9e3779b97f4a7c15
		sum ^= sum >> 32
	}
	return max(sum, 1)
}

// History has the last digests of a voter, and how those of the others compare. The zero value is at entry 0.
type History struct {
	mu     sync.Mutex
	recent []wire.VoterDigest // of consecutive entries
	peers  map[uint64]*peer
}

// peer is the last comparison with another voter.
type peer struct {
	heard         time.Time
	ahead         wire.VoterDigest // waits until this voter has applied as much
	entries, tree verdict
}

// verdict is the vote of another voter on this one's digest; 0: none.
type verdict int

const (
	agrees  verdict = 1
	differs verdict = -1
)

func judge(a, b uint64) verdict {
	if a == b {
		return agrees
	}
	return differs
}

func (p *peer) compare(own, theirs wire.VoterDigest) {
	p.entries = judge(own.Entries, theirs.Entries)
	// Where the entries differ, the trees must not make a tie of what a metalogger can decide.
	if p.tree = 0; p.entries == agrees && own.Tree != 0 && theirs.Tree != 0 {
		p.tree = judge(own.Tree, theirs.Tree)
	}
}

// Reset goes on from an image.
func (h *History) Reset(d wire.VoterDigest) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.recent, h.peers = []wire.VoterDigest{d}, nil
}

// Add takes the next entry. tree is the hash of the tree after it; a metalogger passes 0.
func (h *History) Add(index, term uint64, data []byte, tree uint64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	d := wire.VoterDigest{Index: index, Entries: h.last().Entries, Tree: tree}
	if d.Entries != 0 || len(data) >= 2 && binary.LittleEndian.Uint16(data) == BeginOp {
		d.Entries = Of(d.Entries, index, term, uint64(chunk.Sum(data)))
	}
	if len(h.recent) == 2*kept {
		h.recent = slices.Delete(h.recent, 0, kept)
	}
	h.recent = append(h.recent, d)
	for _, p := range h.peers {
		if p.ahead.Index == index {
			p.compare(d, p.ahead)
		}
	}
}

// Last is the digest at the last applied entry.
func (h *History) Last() wire.VoterDigest {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.last()
}

func (h *History) last() wire.VoterDigest {
	if len(h.recent) == 0 {
		return wire.VoterDigest{}
	}
	return h.recent[len(h.recent)-1]
}

func (h *History) at(index uint64) (d wire.VoterDigest, ok bool) {
	if len(h.recent) == 0 || index < h.recent[0].Index || index > h.last().Index {
		return d, false
	}
	return h.recent[index-h.recent[0].Index], true
}

// Hear takes the digest from a member's heartbeat. Older releases send none.
func (h *History) Hear(id uint64, theirs wire.VoterDigest, now time.Time) {
	if theirs.Index == 0 {
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.peers == nil {
		h.peers = map[uint64]*peer{}
	}
	if h.peers[id] == nil {
		h.peers[id] = &peer{}
	}
	p := h.peers[id]
	p.heard = now
	if own, ok := h.at(theirs.Index); ok {
		p.compare(own, theirs)
	} else if p.ahead.Index <= h.last().Index { // else a voter that always lags would never compare
		p.ahead = theirs
	}
}

// Retain forgets the voters that are no members any more.
func (h *History) Retain(member func(id uint64) bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	maps.DeleteFunc(h.peers, func(id uint64, _ *peer) bool { return !member(id) })
}

// Differs reports whether another voter had a different digest at the last comparison.
func (h *History) Differs(id uint64) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	p := h.peers[id]
	return p != nil && (p.entries == differs || p.tree == differs)
}

// Margin is how many more voters have this one's digest, itself included, than have another. Below 0 it is outvoted,
// and 0 is a tie.
func (h *History) Margin(now time.Time) int {
	h.mu.Lock()
	defer h.mu.Unlock()
	entries, tree := agrees, agrees
	for _, p := range h.peers {
		if now.Sub(p.heard) < verdictLife {
			entries, tree = entries+p.entries, tree+p.tree
		}
	}
	return int(min(entries, tree))
}

// Contradicts reports whether this voter remembers another hash chain at an index.
func (h *History) Contradicts(index, entries uint64) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	own, ok := h.at(index)
	return ok && own.Entries != entries
}
