package gateways

import (
	"crypto/hmac"
	"crypto/md5"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"slices"
	"time"
	"unicode/utf16"
)

// smbclient can neither lock nor flush, so this file has as much of SMB 2.1 as that takes. The layouts are those of
// [MS-SMB2] 2.2.

// ntStatus is the result of a request.
type ntStatus uint32

func (s ntStatus) Error() string { return fmt.Sprintf("NT status %#x", uint32(s)) }

const (
	ntPending          ntStatus = 0x103
	ntMoreProcessing   ntStatus = 0xc0000016
	ntSharingViolation ntStatus = 0xc0000043
	ntLockConflict     ntStatus = 0xc0000054
	ntLockNotGranted   ntStatus = 0xc0000055
)

type smbCommand uint16

const (
	smbNegotiate    smbCommand = 0
	smbSessionSetup smbCommand = 1
	smbTreeConnect  smbCommand = 3
	smbCreate       smbCommand = 5
	smbClose        smbCommand = 6
	smbFlush        smbCommand = 7
	smbRead         smbCommand = 8
	smbWrite        smbCommand = 9
	smbLock         smbCommand = 10
	smbOplockBreak  smbCommand = 18
)

// shareMode says which access an open file allows to other opens.
type shareMode uint32

const (
	shareNothing shareMode = 0
	shareAll     shareMode = 7
)

const smbHeader = 64 // bytes

var le = binary.LittleEndian

// smbConn is the user daemon's connection to one share.
type smbConn struct {
	s    *site
	conn net.Conn

	message, session uint64
	tree             uint32

	leases bool // the server offers SMB leases
	breaks int  // number of oplock breaks received
}

func (s *site) dialSMB(port int, share string) *smbConn {
	s.t.Helper()
	conn, err := net.Dial("tcp", fmt.Sprint("127.0.0.1:", port))
	s.must(err)
	s.t.Cleanup(func() { _ = conn.Close() })
	c := &smbConn{s: s, conn: conn}

	const capLeasing, dialect = 2, 0x210
	negotiate := smbBody(36)
	negotiate[2], negotiate[12] = 1, 1 // dialects; the client's GUID
	reply, err := c.call(smbNegotiate, le.AppendUint16(negotiate, dialect))
	s.must(err)
	c.leases = le.Uint32(reply[24:])&capLeasing != 0

	c.logIn()
	_, err = c.call(smbTreeConnect, withBuffer(smbBody(9), 4, wide(`\\127.0.0.1\`+share)))
	s.must(err)
	return c
}

// logIn is NTLMv2 for the user daemon, as in [MS-NLMP] 2.2.1 and 3.3.2.
func (c *smbConn) logIn() {
	c.s.t.Helper()
	const unicodeNTLM = 0x201
	const passwordHash = "\x87\x8d\x80\x14\x60\x6c\xda\x29\x67\x7a\x44\xef\xa1\x35\x3f\xc7" // MD4 of wide("secret")
	hello, answer := make([]byte, 32), make([]byte, 64)
	copy(hello, "NTLMSSP\x00\x01")
	copy(answer, "NTLMSSP\x00\x03")
	le.PutUint32(hello[12:], unicodeNTLM)
	le.PutUint32(answer[60:], unicodeNTLM)
	reply, err := c.call(smbSessionSetup, withBuffer(smbBody(25), 12, hello))
	if err != ntMoreProcessing {
		c.s.t.Fatalf("the first step of the login: %v", err)
	}
	challenge, blob := reply[8:][24:32], append([]byte{1, 1}, make([]byte, 34)...)
	proof := hmacMD5(hmacMD5([]byte(passwordHash), wide("DAEMON")), slices.Concat(challenge, blob))
	for at, field := range map[int][]byte{20: append(proof, blob...), 36: wide("daemon")} {
		le.PutUint16(answer[at:], uint16(len(field)))
		le.PutUint16(answer[at+2:], uint16(len(field)))
		le.PutUint32(answer[at+4:], uint32(len(answer)))
		answer = append(answer, field...)
	}
	_, err = c.call(smbSessionSetup, withBuffer(smbBody(25), 12, answer))
	c.s.must(err)
}

func hmacMD5(key, text []byte) []byte {
	h := hmac.New(md5.New, key)
	h.Write(text)
	return h.Sum(nil)
}

// smbBody makes the fixed part of a body. An odd size counts the first byte of a buffer.
func smbBody(size uint16) []byte {
	body := make([]byte, size&^1)
	le.PutUint16(body, size)
	return body
}

// withBuffer appends buffer to an SMB body, and stores the buffer's offset and length at body[at:].
func withBuffer(body []byte, at int, buffer []byte) []byte {
	le.PutUint16(body[at:], uint16(smbHeader+len(body)))
	le.PutUint16(body[at+2:], uint16(len(buffer)))
	return append(body, buffer...)
}

func wide(text string) (b []byte) {
	for _, unit := range utf16.Encode([]rune(text)) {
		b = le.AppendUint16(b, unit)
	}
	return b
}

// call sends an SMB request, and returns the body of the reply.
func (c *smbConn) call(command smbCommand, body []byte) ([]byte, error) {
	c.s.t.Helper()
	head := make([]byte, smbHeader)
	copy(head, "\xfeSMB\x40")
	le.PutUint16(head[12:], uint16(command))
	le.PutUint16(head[14:], 1) // credits
	le.PutUint64(head[24:], c.message)
	le.PutUint32(head[36:], c.tree)
	le.PutUint64(head[40:], c.session)
	c.message++
	c.s.must(c.conn.SetDeadline(time.Now().Add(time.Minute)))
	_, err := c.conn.Write(slices.Concat(binary.BigEndian.AppendUint32(nil, uint32(smbHeader+len(body))), head, body))
	c.s.must(err)
	for {
		reply := c.receive()
		status := ntStatus(le.Uint32(reply[8:]))
		if smbCommand(le.Uint16(reply[12:])) == smbOplockBreak {
			c.breaks++
			continue
		}
		if c.session = le.Uint64(reply[40:]); command == smbTreeConnect {
			c.tree = le.Uint32(reply[36:])
		}
		if status == 0 {
			return reply[smbHeader:], nil
		} else if status != ntPending {
			return reply[smbHeader:], status
		}
	}
}

func (c *smbConn) receive() []byte {
	c.s.t.Helper()
	var size uint32
	c.s.must(binary.Read(c.conn, binary.BigEndian, &size))
	message := make([]byte, size)
	_, err := io.ReadFull(c.conn, message)
	c.s.must(err)
	return message
}

// smbFile is a file that is open over SMB for reading and writing.
type smbFile struct {
	*smbConn
	id     []byte
	oplock bool // the client may cache the file
}

// tryOpen opens or creates a file, and asks for an oplock.
func (c *smbConn) tryOpen(name string, others shareMode) (smbFile, error) {
	const batchOplock, impersonation, readWrite, openIf = 9, 2, 0xc0000000, 3
	body := smbBody(57)
	body[3], body[4], body[36] = batchOplock, impersonation, openIf
	le.PutUint32(body[24:], readWrite)
	le.PutUint32(body[32:], uint32(others))
	reply, err := c.call(smbCreate, withBuffer(body, 44, wide(name)))
	if err != nil {
		return smbFile{}, err
	}
	return smbFile{c, reply[64:80], reply[2] != 0}, nil
}

func (c *smbConn) open(name string) smbFile {
	c.s.t.Helper()
	f, err := c.tryOpen(name, shareAll)
	c.s.must(err)
	return f
}

// body returns a request body of the given size, with the file's ID at offset at.
func (f smbFile) body(size uint16, at int) []byte {
	body := smbBody(size)
	copy(body[at:], f.id)
	return body
}

// read returns the first 4 KiB.
func (f smbFile) read() (string, error) {
	body := f.body(49, 16)
	le.PutUint32(body[4:], 4096)
	reply, err := f.call(smbRead, append(body, 0))
	if err != nil {
		return "", err
	}
	return string(reply[reply[2]-smbHeader:][:le.Uint32(reply[4:])]), nil
}

func (f smbFile) write(text string, offset uint64) error {
	body := f.body(49, 16)
	le.PutUint64(body[8:], offset)
	_, err := f.call(smbWrite, withBuffer(body, 2, []byte(text)))
	return err
}

type lockFlags uint32

const (
	lockExclusive lockFlags = 0x12 // without waiting
	lockFree      lockFlags = 4
)

func (f smbFile) lock(how lockFlags, offset, length uint64) error {
	body := f.body(48, 8)
	body[2] = 1 // number of ranges
	le.PutUint64(body[24:], offset)
	le.PutUint64(body[32:], length)
	le.PutUint32(body[40:], uint32(how))
	_, err := f.call(smbLock, body)
	return err
}

func (f smbFile) flush() error {
	_, err := f.call(smbFlush, f.body(24, 8))
	return err
}

func (f smbFile) close() error {
	_, err := f.call(smbClose, f.body(24, 8))
	return err
}
