// Package session is a mount's standing with the masters: the connection to the one that
// leads, the session's number and its lease, and the requests that wait for an answer.
//
// Package client calls it. It knows nothing of inodes. What a master has to be told of them,
// and what it says of them by itself, goes through Owner. Package internal/mount/reconnect decides; here are the
// connections, goroutines and clocks.
//
// # At most once
//
// A request is given to the leading master, and to the next one after a lost connection, until its
// reply is here. Changes carry a request ID (wire.Once), by which a master recognises what it has
// logged already.
//
// # Order
//
// Replies are installed (Call.Install) on the read goroutine of the connection, in the order
// of the frames, and so are the master's own requests given to Owner.Serve: a capability that a reply
// grants and the revocation that follows it cannot change places. Nothing is said to the next
// master before the last frame of the last one was dealt with.
//
// What was asked before a revocation was answered may be answered after it, with
// capabilities that are no longer lent. Call.Num and Mark tell which requests those are.
//
// # Leaders
//
// A scout for each master keeps a connection to it and asks who leads. It offers the connection when it is this
// master: so a takeover is known at once, also when the old leader is silent instead of dead.
//
// # Lease
//
// Every capability is good until the lease ends, which pings renew. It is measured on a clock that goes on
// while the host sleeps.
//
// # Credentials
//
// A mount with a credential reads its file for each connection, so that it comes to a new key by itself. When the leader
// refuses the key that the file has (status.LockedOut), the session is over for good: all calls fail with that error.
//
// # Advisory locks
//
// Masters keep them in memory only, so the session knows those that were granted and claims them on each new
// connection. They are lost when the session is, or when the master says so. Then Config.LocksLost hears of them, and
// calls that relied on them fail (Fenced).
//
// # Successors
//
// With Config.State the session and its locks outlive the process. The next one calls Open, Replay and SettleLocks
// before anything else.
//
// # Locks
//
// The locks are Session.mu, Call.encode and lockBook.mu. None of them is held while the
// Owner or an Install is called, nor while waiting for anything.
package session
