package source

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"time"
)

// A message is a u32 type, a u32 length and a body, all big-endian. The type of an answer is that of its question + 1.
const (
	askInfo        = 510 // as mfscli asks: no body
	maxAnswer      = 1 << 31
	answerPatience = time.Minute
)

var be = binary.BigEndian

// tried are the versions of the master against which the tests of 'make test-import' have run.
var tried = []string{"3.0.117", "3.0.118", "4.59.2"}

const otherVersions = "Varve reads MooseFS 3.0.117, 3.0.118 and 4.59.2. Upgrade to one of those, or copy from a mount with " +
	"'rsync -aHAXS --numeric-ids --delete', as the manual says under 'Moving from MooseFS'"

// metadataVersionAt is an offset in the answer to askInfo, by the major version.
var metadataVersionAt = map[int]int{3: 121, 4: 125}

func exchange(ctx context.Context, conn net.Conn, kind uint32, body []byte) ([]byte, error) {
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	_ = conn.SetDeadline(time.Now().Add(answerPatience)) // else the next call fails
	if _, err := conn.Write(append(be.AppendUint32(be.AppendUint32(nil, kind), uint32(len(body))), body...)); err != nil {
		return nil, err
	}
	for {
		var head [8]byte
		if _, err := io.ReadFull(conn, head[:]); err != nil {
			return nil, err
		}
		answered, size := be.Uint32(head[:]), be.Uint32(head[4:])
		if answered != 0 && answered != kind+1 || size > maxAnswer {
			return nil, fmt.Errorf("its answer to message %d has type %d and %d bytes", kind, answered, size)
		}
		answer := make([]byte, size)
		if _, err := io.ReadFull(conn, answer); err != nil || answered != 0 { // 0 only keeps the connection alive
			return answer, err
		}
	}
}

// Version is that of the next line that the master will log. It refuses a master that was never tried.
func (m *Mount) Version(ctx context.Context) (uint64, error) {
	conn, err := (&net.Dialer{Timeout: answerPatience}).DialContext(ctx, "tcp", m.master)
	if err == nil {
		defer conn.Close()
		var info []byte
		if info, err = exchange(ctx, conn, askInfo, nil); err == nil {
			return m.parseInfo(info)
		}
	}
	if ctx.Err() != nil {
		return 0, context.Cause(ctx)
	}
	return 0, fmt.Errorf("the master of MooseFS at %s does not answer (%w); it must run until the import is finished", m.master, err)
}

func (m *Mount) parseInfo(info []byte) (uint64, error) {
	a := answer{rest: info}
	major, minor, patch := int(a.u16()), a.u8(), a.u8()
	name := fmt.Sprintf("%d.%d.%d%s", major, minor, patch>>1, [...]string{"", " Pro"}[patch&1])
	switch at := metadataVersionAt[major]; {
	case !slices.Contains(tried, name):
		return 0, fmt.Errorf("the master at %s is of MooseFS %s, with which the import was never tried; %s", m.master, name, otherVersions)
	case major != m.major:
		return 0, fmt.Errorf("the master at %s is of MooseFS %s, but the mount has shown another version; mount it with the "+
			"mfsmount of that one, and run the command again", m.master, name)
	case len(info) < at+8:
		return 0, fmt.Errorf("the status of the master at %s has only %d bytes", m.master, len(info))
	default:
		return be.Uint64(info[at:]), nil
	}
}

// masterInfo returns the port at which the mount passes the questions of tools on, and its session.
func (m *Mount) masterInfo() (_ netip.AddrPort, session uint32, err error) {
	b, err := os.ReadFile(filepath.Join(m.root, ".masterinfo"))
	if err == nil && len(b) < 10 {
		err = fmt.Errorf(".masterinfo has only %d bytes", len(b))
	}
	if err != nil {
		return netip.AddrPort{}, 0, err
	}
	return netip.AddrPortFrom(netip.AddrFrom4([4]byte(b)), be.Uint16(b[4:])), be.Uint32(b[6:]), nil
}

// throughMount asks as the tools of MooseFS do. So the master applies the rules of the mount's export, and no cache of
// the mount or the kernel has a say.
func (m *Mount) throughMount(ctx context.Context, kind uint32, body []byte) (answer []byte, err error) {
	var conn net.Conn
	select {
	case conn = <-m.idle:
		if answer, err = exchange(ctx, conn, kind, body); err != nil { // the mount closes those that rest
			_ = conn.Close()
		}
	default:
	}
	if conn == nil || err != nil {
		address, _, err := m.masterInfo()
		if err == nil {
			conn, err = (&net.Dialer{Timeout: answerPatience}).DialContext(ctx, "tcp", address.String())
		}
		if err != nil {
			return nil, err
		}
		if answer, err = exchange(ctx, conn, kind, body); err != nil {
			_ = conn.Close()
			return nil, err
		}
	}
	select {
	case m.idle <- conn:
	default:
		_ = conn.Close()
	}
	return answer, nil
}

// refusal is an answer of one byte.
type refusal uint8

const (
	errNotDir  refusal = 2
	errNoEntry refusal = 3
	errNoChunk refusal = 13
	errNoAttr  refusal = 38
)

func (r refusal) Error() string { return fmt.Sprint("status ", uint8(r)) }

// Is makes ErrGone of two refusals, and of no others: an export may forbid a question.
func (r refusal) Is(target error) bool {
	return errors.Is(target, ErrGone) && (r == errNoEntry || r == errNotDir)
}

// ask sends a question, and has its answer parsed. Both begin with a u32 that pairs them.
func (m *Mount) ask(ctx context.Context, kind uint32, body []byte, parse func(*answer)) error {
	b, err := m.throughMount(ctx, kind, append(make([]byte, 4, 4+len(body)), body...))
	switch {
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case err != nil:
		return fmt.Errorf("the mount %s does not answer tools (%w); see whether mfsfileinfo works there", m.root, err)
	case len(b) == 5:
		return fmt.Errorf("MooseFS refuses message %d with %w; give this host an export without 'disable', and mount again", kind, refusal(b[4]))
	}
	a := answer{rest: b}
	a.u32()
	if parse(&a); a.bad {
		return fmt.Errorf("the answer of MooseFS to message %d is malformed; %s", kind, otherVersions)
	}
	return nil
}

// answer reads zeros behind its end.
type answer struct {
	rest []byte
	bad  bool
}

func (a *answer) bytes(n int) (b []byte) {
	if n > len(a.rest) {
		a.rest, a.bad = nil, true
		return make([]byte, min(n, 8))
	}
	b, a.rest = a.rest[:n:n], a.rest[n:]
	return b
}

func (a *answer) u8() uint8   { return a.bytes(1)[0] }
func (a *answer) u16() uint16 { return be.Uint16(a.bytes(2)) }
func (a *answer) u32() uint32 { return be.Uint32(a.bytes(4)) }
func (a *answer) u64() uint64 { return be.Uint64(a.bytes(8)) }
