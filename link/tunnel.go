package link

import (
	"crypto/tls"
	"errors"
	"net"

	"github.com/varvefs/varve/buffer"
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
// write without waiting. So it only makes the handshake. Then an opener reads from memory, a sealer writes to memory,
// and link moves the records as it does plain frames.
//
// One goroutine may read while another one writes.
type tunnel struct {
	state tls.ConnectionState
	below records
	in    *opener
	out   *sealer
}

// handshake makes the handshake of the calling or the called side. It changes cfg.
func (t *tunnel) handshake(calling bool, cfg *tls.Config) error {
	side, own, theirs := tls.Server, "SERVER_TRAFFIC_SECRET_0", "CLIENT_TRAFFIC_SECRET_0"
	if calling {
		side, own, theirs = tls.Client, theirs, own
	}
	secrets := keyLog{}
	defer clear(secrets)
	cfg.KeyLogWriter = secrets
	conn := side(&t.below, cfg)
	if err := conn.Handshake(); err != nil {
		return err
	}
	t.state, t.in, t.out = conn.ConnectionState(), &opener{in: t.below.in}, &sealer{limit: recordsPerKey}
	return errors.Join(t.out.begin(t.state.CipherSuite, secrets[own]), t.in.begin(t.state.CipherSuite, secrets[theirs]))
}

func (t *tunnel) Read(p []byte) (int, error) { return t.in.Read(p) }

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
			_, err = t.below.Write(sealed)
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
	in   *reader
	left int // bytes of the current record that TLS has not read
}

// Read never goes beyond the end of a record: the next may be the opener's.
func (r *records) Read(p []byte) (int, error) {
	need := 1
	if r.left == 0 {
		need = recordHeader
	}
	b, err := r.in.peek(need)
	if err != nil {
		return 0, err
	}
	if r.left == 0 {
		r.left = recordSize(b)
	}
	n := r.in.take(p[:min(len(p), r.left)])
	r.left -= n
	return n, nil
}
