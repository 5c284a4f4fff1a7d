// Package link is a connection that carries wire frames between two processes
// of a cluster: both know the cluster key, or one is a mount with a credential.
//
// Master, chunkd, client and admin call it; it calls wire and status. Either
// end may call the other: calls are pipelined, replies come in any order and
// are matched by id. A connection owns one read goroutine, which runs the
// Handler and the callbacks of Start in the order of the frames, and one write
// goroutine, which flushes whatever has gathered with one writev. On an idle
// connection the caller writes a frame itself, as far as the socket takes it.
//
// Back-pressure. A call with data blocks while sendLimit bytes of call data
// wait on its connection; calls and notices without data never block, nor do
// replies. Instead, the read goroutine takes no further frame while replyLimit
// bytes of replies wait, so that a peer that asks and does not listen is held.
// A handler that forwards data to another connection from the read goroutine
// must see to it that such waits form no circle.
//
// Life. Each side sends a notice of kind Empty at every beat, unless it is
// writing just then, and closes a connection on which
// nothing arrived for Config.IdleTimeout. When a connection dies, every call
// that has no reply yet ends with an error, after the last callback for a frame.
//
// Handshake (wire/handshake.go): Hello, Challenge, Proof, Welcome. Both ends prove that they have the key; it never
// travels. The called side also gives its name, and the calling side hangs up when it wanted another one: an address
// is not an identity. What is not a frame, has another protocol version or another key is answered with a status where
// possible and closed, and logged at a bounded rate.
//
// TLS (tls.go, tunnel.go, sealer.go, opener.go).
// If both ends offer wire.TLS, the calling side begins TLS 1.3 in place of its Proof. So an
// earlier version sees nothing new, and the proof in a Challenge without TLS, which covers the offers, rules out a
// downgrade. A
// credential, and a side with Config.TLSOnly, begin with TLS at once. Each end proves an Ed25519 key in a certificate
// of which nothing else counts: that of the credential, or auth.ServerKey of the cluster key. Within TLS follow Hello,
// Challenge and Welcome. On a connection to a chunkserver that neither end wants encrypted, both set wire.FlagPlain
// and then leave TLS.
//
// Keys (rekey.go). While the cluster key is changed, Config.Keys has two. The calling side names those that it accepts
// in the list of ALPN, the called side chooses one, and both prove that. To a credential whose pin is none of its
// keys a master shows the chain as well. On an open connection each side proves the keys that it gets later
// (wire.KeyNews), so that it outlasts a change. It is closed within a second when no key is left that the peer has
// proved. The same notice takes the leader's choice from masters and voters to all that call them, and their
// reports back.
//
// Features. Hello and Challenge offer the features of their senders, and both proofs cover the offers. Conn.Has reports
// those that both ends have, and every message is encoded and decoded by them. So callers and handlers deal with one
// form of each message, whatever the version of the peer (wire/legacy.go).
//
// Lock order: Conn.calls.mu and Conn.out.mu are never held together, and no
// callback runs under either.
package link
