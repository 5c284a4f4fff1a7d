package link

import (
	"crypto/tls"
	"encoding/binary"
	"errors"
	"net"

	"github.com/varvefs/varve/buffer"
	"github.com/varvefs/varve/status"
)

// Sizes of TLS 1.3 records, in bytes.
const (
	recordHeader   = 5
	recordPayload  = 16 << 10
	recordOverhead = recordHeader + 1 + 16 // with the content type and the tag
	// sealStep is how much the write goroutine encrypts for one system call: it is still in the processor's cache then.
	sealStep = 15 * recordPayload
)

// tunnel is TLS on a socket. On the socket itself crypto/tls would make a system call for each record, and could not
// write without waiting. So it reads from memory, a sealer writes to memory, and link moves the records as it does
// plain frames.
//
// One goroutine may read while another one writes.
type tunnel struct {
	conn  *tls.Conn
	below records
	out   *sealer
}

// handshake makes the handshake of the calling or the called side. It changes cfg.
func (t *tunnel) handshake(calling bool, cfg *tls.Config) error {
	side, own := tls.Server, &keyLog{label: "SERVER_TRAFFIC_SECRET_0"}
	if calling {
		side, own.label = tls.Client, "CLIENT_TRAFFIC_SECRET_0"
	}
	cfg.KeyLogWriter = own
	t.conn, t.below.handshaking = side(&t.below, cfg), true
	err := t.conn.Handshake()
	if t.below.handshaking = false; err == nil {
		t.out, err = newSealer(t.conn.ConnectionState().CipherSuite, own.secret)
	}
	return err
}

// Read waits for one record, and goes on with those that came with it: frames that arrive together are served together.
func (t *tunnel) Read(p []byte) (n int, err error) {
	for more := true; more; more = err == nil && n < len(p) && t.below.holds() {
		var m int
		m, err = t.conn.Read(p[n:])
		n += m
	}
	if err != nil && t.below.err == nil { // not the socket's
		err = status.Errorf(status.BadMessage, "%v", err)
	}
	return n, err
}

// Write waits until the socket has taken p.
func (t *tunnel) Write(p []byte) (int, error) {
	if _, err := t.writeAll([][]byte{p}, len(p)); err != nil {
		return 0, err
	}
	return len(p), nil
}

// writeAll encrypts the bytes of iov, which it changes, and waits until the socket has taken them.
func (t *tunnel) writeAll(iov [][]byte, bytes int) (written int64, err error) {
	for ; bytes > 0 && err == nil; bytes -= sealStep {
		var sealed []byte
		if sealed, iov, err = t.seal(iov, min(bytes, sealStep)); err == nil {
			_, err = t.below.Conn.Write(sealed)
			written += int64(len(sealed))
		}
		buffer.Put(sealed)
	}
	return written, err
}

// seal encrypts the first bytes of iov, which it changes, and returns the rest. The records are in a buffer of the
// pool, and must be the next bytes that are written to the socket.
func (t *tunnel) seal(iov [][]byte, bytes int) (sealed []byte, rest [][]byte, err error) {
	return t.out.append(buffer.Get(sealedSize(bytes))[:0], iov, bytes)
}

// records is the connection that crypto/tls sees.
type records struct {
	net.Conn
	handshaking bool // writes go to the socket

	in   *reader
	left int   // bytes of the current record that TLS has not read
	err  error // of reading
}

// Read never goes beyond the end of a record: plain frames may follow it.
func (r *records) Read(p []byte) (int, error) {
	need := 1
	if r.left == 0 {
		need = recordHeader
	}
	var b []byte
	if b, r.err = r.in.peek(need); r.err != nil {
		return 0, r.err
	}
	if r.left == 0 {
		r.left = recordSize(b)
	}
	n := r.in.take(p[:min(len(p), r.left)])
	r.left -= n
	return n, nil
}

// holds reports whether the whole of another record has arrived.
func (r *records) holds() bool {
	b := r.in.buffered()
	return r.left == 0 && len(b) >= recordHeader && len(b) >= recordSize(b)
}

func recordSize(header []byte) int { return recordHeader + int(binary.BigEndian.Uint16(header[3:])) }

// Write refuses what TLS sends of its own accord after the handshake, which ends the connection. That is an alert,
// when it is at its end anyway, or the answer to a request for new keys, which no Varve sends. Neither may leave:
// the sealer has used its nonce.
func (r *records) Write(p []byte) (int, error) {
	if r.handshaking {
		return r.Conn.Write(p)
	}
	return 0, errors.New("a TLS record outside of the frames")
}
