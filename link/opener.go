package link

import (
	"bytes"
	"crypto/tls"
	"encoding/binary"

	"github.com/varvefs/varve/status"
)

const (
	recordAlert = 0x15
	recordMost  = recordPayload + recordOverhead // RFC 8446, section 5.4, with padding
	// emptyMost is how many records in a row may bring no data.
	emptyMost = 16
)

// opener decrypts the records that the other side sends after the handshake, straight into the caller's buffer.
// crypto/tls would copy each byte twice.
type opener struct {
	trafficKey
	in    *reader
	rest  []byte // of the last record, decrypted in the buffer of in
	empty int    // records in a row without data
	err   error  // ends the stream for good
}

// Read waits for one record, and goes on with those that came with it: frames that arrive together are served together.
func (o *opener) Read(p []byte) (n int, _ error) {
	for o.err == nil && n < len(p) && (n == 0 || len(o.rest) > 0 || o.holds()) {
		m := copy(p[n:], o.rest)
		if o.rest = o.rest[m:]; m == 0 {
			m, o.err = o.open(p[n:])
		}
		n += m
	}
	return n, o.err
}

// holds reports whether the whole of another record has arrived. Plain frames may follow the last one.
func (o *opener) holds() bool {
	b := o.in.buffered()
	return len(b) >= recordHeader && b[0] == recordData && len(b) >= recordSize(b)
}

func recordSize(header []byte) int { return recordHeader + int(binary.BigEndian.Uint16(header[3:])) }

// open takes the next record. Its data goes to p if there is room, and else becomes rest.
func (o *opener) open(p []byte) (n int, err error) {
	record, err := o.nextRecord()
	if err != nil {
		return 0, err
	}
	body := record[recordHeader:]
	fits := len(body)-o.aead.Overhead() <= len(p)
	if !fits {
		p = body
	}
	plain, err := o.aead.Open(p[:0], o.nextNonce(), body, record[:recordHeader])
	if plain = bytes.TrimRight(plain, "\x00"); err != nil || len(plain) == 0 {
		return 0, status.Errorf(status.BadMessage, "TLS: bad record MAC")
	}
	content, contentType := plain[:len(plain)-1], plain[len(plain)-1]
	if contentType != recordData || len(content) == 0 {
		return 0, o.control(contentType, content)
	}
	if o.empty = 0; !fits {
		o.rest = content
		return 0, nil
	}
	return len(content), nil
}

// nextRecord waits for a whole record and consumes it. It is valid until the next call.
func (o *opener) nextRecord() ([]byte, error) {
	header, err := o.in.peek(recordHeader)
	if err != nil {
		return nil, err
	}
	size := recordSize(header)
	if header[0] != recordData || size > recordMost {
		return nil, status.Errorf(status.BadMessage, "TLS: a record of type %d and %d bytes", header[0], size)
	}
	record, err := o.in.peek(size)
	o.in.r += len(record)
	return record, err
}

// control takes a record that has no data.
func (o *opener) control(contentType byte, content []byte) error {
	switch o.empty++; {
	case o.empty > emptyMost:
		return status.Errorf(status.BadMessage, "TLS: too many records without data")
	case contentType == recordData:
		return nil
	case contentType == recordHandshake && string(content) == keyUpdate:
		return o.update()
	case contentType == recordAlert && len(content) == 2:
		return status.Errorf(status.BadMessage, "the other side says: %v", tls.AlertError(content[1]))
	}
	return status.Errorf(status.BadMessage, "TLS: an unexpected message of type %d", contentType)
}
