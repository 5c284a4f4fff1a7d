package source

import (
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"time"

	"github.com/varvefs/varve/internal/moosefs/metadata"
)

// A message is a u32 type, a u32 length and a body, all big-endian. The type of an answer is that of its question + 1.
const (
	askInfo        = 510 // as mfscli asks: no body. The answer has the version of the metadata at infoVersion
	infoVersion    = 121
	askChunk       = 440 // as mfsfileinfo asks the mount: u32 0, inode and index. u32 0, and the u64 chunk or a u8 error
	maxAnswer      = 1 << 16
	answerPatience = time.Minute
)

var be = binary.BigEndian

func ask(conn net.Conn, kind uint32, body []byte) ([]byte, error) {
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

// Version is that of the next line that the master will log.
func (m *Mount) Version(ctx context.Context) (uint64, error) {
	conn, err := (&net.Dialer{Timeout: answerPatience}).DialContext(ctx, "tcp", m.master)
	if err == nil {
		defer conn.Close()
		defer context.AfterFunc(ctx, func() { conn.Close() })()
		var info []byte
		if info, err = ask(conn, askInfo, nil); err == nil && len(info) >= infoVersion+8 {
			return be.Uint64(info[infoVersion:]), nil
		} else if err == nil {
			err = fmt.Errorf("its status has only %d bytes", len(info))
		}
	}
	if ctx.Err() != nil {
		return 0, context.Cause(ctx)
	}
	return 0, fmt.Errorf("the master of MooseFS at %s does not answer (%w); it must run until the import is finished", m.master, err)
}

// dialMount connects to the port at which the mount passes the questions of tools on.
func (m *Mount) dialMount() (net.Conn, error) {
	b, err := os.ReadFile(filepath.Join(m.root, ".masterinfo"))
	if err != nil {
		return nil, err
	} else if len(b) < 6 {
		return nil, fmt.Errorf(".masterinfo has only %d bytes", len(b))
	}
	return net.DialTimeout("tcp", netip.AddrPortFrom(netip.AddrFrom4([4]byte(b)), be.Uint16(b[4:])).String(), answerPatience)
}

// chunkAt returns the chunk that a file has now, or 0.
func (m *Mount) chunkAt(ino metadata.Ino, index uint32) (_ metadata.ChunkID, err error) {
	var conn net.Conn
	var answer []byte
	question := be.AppendUint32(be.AppendUint32(make([]byte, 4), uint32(ino)), index)
	select {
	case conn = <-m.idle:
		if answer, err = ask(conn, askChunk, question); err != nil { // the mount closes those that rest
			_ = conn.Close()
		}
	default:
	}
	if conn == nil || err != nil {
		if conn, err = m.dialMount(); err != nil {
			return 0, err
		}
		if answer, err = ask(conn, askChunk, question); err != nil {
			_ = conn.Close()
			return 0, err
		}
	}
	select {
	case m.idle <- conn:
	default:
		_ = conn.Close()
	}
	if len(answer) < 12 {
		return 0, nil
	}
	return metadata.ChunkID(be.Uint64(answer[4:])), nil
}
