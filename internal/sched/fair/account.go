package fair

import "time"

const (
	// An Account may use the whole rate for up to windowMost before it has paid, and all Accounts together for
	// windowsMost. So each pays at most 40 times a second, and four times if there are many.
	windowMost  = 50 * time.Millisecond
	windowsMost = 500 * time.Millisecond
	// WindowLife is how long after a payment an Account may use bytes on credit, and so how long it counts among the
	// servers.
	WindowLife = 2 * time.Second
	// aloneLeast is the shortest result of Alone for a server that has never learned how many share the limit. Without
	// it, each new server would use the whole rate.
	aloneLeast = 250 * time.Millisecond
)

// Account is one server's part of a limit that holds for many servers together. The limit is one Bucket elsewhere, to
// which the server pays for what it serves, one Charge at a time. So nothing is divided beforehand: the whole rate is
// where the requests are, however quickly they move. Requests wait here, and flows take turns.
//
// The zero Account has no limit.
type Account[Flow comparable, Item any] struct {
	Void func(Item) bool // reports whether a request will not be carried out; nil: none is

	rate    uint64 // bytes a second
	servers int    // servers that have paid lately; 0: not known
	until   time.Duration

	balance  int64 // paid, and not used
	exempted uint64
	paying   int64
	busy     bool // a Charge is under way

	queue   Queue[Flow, priced[Item]]
	waiting int64
}

type priced[Item any] struct {
	item  Item
	bytes int64
}

// Charge is a payment: for Bucket.Take, and for Bucket.Overdraw.
type Charge struct{ Bytes, Exempted uint64 }

// Reset sets the rate, and forgets the balance and the Charge under way. It keeps the waiting requests, and the count
// of servers in case the next leader is slow to answer.
func (a *Account[Flow, Item]) Reset(rate uint64) {
	*a = Account[Flow, Item]{Void: a.Void, rate: rate, servers: a.servers, queue: a.queue, waiting: a.waiting}
}

// Rate returns the limit, in bytes a second; 0: none.
func (a *Account[Flow, Item]) Rate() uint64 { return a.rate }

// Waiting is the bytes of the requests that wait.
func (a *Account[Flow, Item]) Waiting() int64 { return a.waiting }

// window is how far the balance may fall below 0.
func (a *Account[Flow, Item]) window(now time.Duration) int64 {
	if now >= a.until || a.servers == 0 {
		return 0
	}
	return int64(float64(a.rate) * min(windowMost, windowsMost/time.Duration(a.servers)).Seconds())
}

func (a *Account[Flow, Item]) spend(bytes int64, now time.Duration) bool {
	if a.rate == 0 {
		return true
	}
	if a.balance-bytes < -a.window(now) {
		return false
	}
	a.balance -= bytes
	return true
}

// Add reports whether a request may go on at once. Otherwise Next or Exempt returns it later.
func (a *Account[Flow, Item]) Add(flow Flow, item Item, bytes int64, now time.Duration) bool {
	if a.queue.Empty() && a.spend(bytes, now) {
		return true
	}
	a.queue.Push(flow, priced[Item]{item, bytes})
	a.waiting += bytes
	return false
}

// Next returns a waiting request that may go on now, or is void and costs nothing.
func (a *Account[Flow, Item]) Next(now time.Duration) (item Item, ok bool) {
	if a.queue.Empty() {
		return item, false
	}
	if p := a.queue.Peek(); (a.Void == nil || !a.Void(p.item)) && !a.spend(p.bytes, now) {
		return item, false
	}
	_, p, _ := a.queue.Pop(nil)
	a.waiting -= p.bytes
	return p.item, true
}

// Exempt returns a waiting request of a flow that must not wait. It is paid for afterwards.
func (a *Account[Flow, Item]) Exempt(is func(Flow) bool) (Item, bool) {
	_, p, ok := a.queue.Pop(is)
	a.waiting, a.exempted = a.waiting-p.bytes, a.exempted+uint64(p.bytes)
	return p.item, ok
}

// Due returns a Charge that is to be made now. The caller calls Paid once the Bucket has earned the Charge's tokens.
func (a *Account[Flow, Item]) Due(now time.Duration) (c Charge, ok bool) {
	window := a.window(now)
	if a.rate == 0 || a.busy || a.queue.Empty() && a.exempted == 0 && a.balance >= -window/2 {
		return c, false
	}
	need := int64(0)
	if !a.queue.Empty() && a.queue.Peek().bytes > window { // pay for all of it: the next window may be smaller
		need = a.queue.Peek().bytes
	}
	a.paying, a.busy = max(0, need-a.balance), true
	c, a.exempted = Charge{uint64(a.paying), a.exempted}, 0
	return c, true
}

// Paid ends a Charge. servers is how many servers use the limit; 0: not known. Call Due again after WindowLife: a
// server whose streams have moved away still owes what they used on credit.
func (a *Account[Flow, Item]) Paid(servers int, now time.Duration) {
	if servers > 0 {
		a.servers = servers
	}
	a.balance, a.busy = a.balance+a.paying, false
	a.until = now + WindowLife
}

// Alone is how long a Charge takes while the Bucket cannot be reached: each server goes on with an equal part.
func (a *Account[Flow, Item]) Alone(c Charge) time.Duration {
	if a.servers == 0 {
		return max(timeFor(c.Bytes, max(a.rate, 1)), aloneLeast)
	}
	return timeFor(c.Bytes*uint64(a.servers), max(a.rate, 1))
}
