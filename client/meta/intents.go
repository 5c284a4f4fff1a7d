package meta

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"sync/atomic"
	"unsafe"

	"github.com/varvefs/varve/codec"
	"github.com/varvefs/varve/wire"
)

// Intents is the intent log: the changes that were made here and that the master has not logged yet. It
// is a ring in shared memory: what is written there survives the death of this process at any moment, and costs no
// system call. A file has a copy in the same format. It does not survive the death of the machine for sure, nor need
// it: changes of the last moment may be lost then unless they were synced, as in any file system.
//
//	0     magic "VARVEINT"
//	8     u32 version; u32 1 if the file may lack changes that were acknowledged, else 0
//	16    u64 session that the changes belong to; 0: none
//	24    u64 head: bytes of the ring that are done with
//	32    u64 tail: bytes of the ring that were written
//	40    identity of the cluster that the session is of, ended by a zero byte; empty: not known
//	3968  handle of the shared memory, ended by a zero byte; empty: the file itself was mapped, as up to 0.6.0
//	4032  boot ID of the host that wrote the changes, ended by a zero byte; empty: not known
//	4096  the ring, 8 MiB
//
// A record begins at a multiple of 8: u32 bytes of the body, u32 CRC32C of the body, then the body: u16 kind and the
// fields of a wire message, with its Once. If bit 15 of the kind is set, the message has the fields of some
// wire.Features, and the body ends with those as a u64. The length 0xffffffff says that the next record is at the start
// of the ring. Bit 31 of any other length says that the change is logged, although an earlier one is not. All numbers
// are little endian. A nil log has no room, and nothing to be done with.
type Intents struct {
	// Touched, if set, is called after each change.
	Touched func()

	mem    []byte
	ring   []byte
	boot   string // of this host; "": not known
	handle string
	behind bool
	copied uint64 // as head and tail are counted: Changes has passed on what is before
	marked uint64 // but for the bits of intentDone from here on

	tail  uint64
	head  uint64
	first int // number of open[0]
	open  []intentPlace
}

// intentPlace is where a record is in the ring.
type intentPlace struct {
	at, end uint64 // as head and tail are counted
	done    bool
}

const (
	intentMagic   = "VARVEINT"
	intentVersion = 1
	intentHandle  = 3968
	intentBoot    = 4032
	intentHeader  = 4096
	intentRing    = 8 << 20
	IntentsSize   = intentHeader + intentRing // bytes of the file
	intentSkip    = ^uint32(0)
	intentDone    = 1 << 31  // of a record's length
	intentGrown   = 1 << 15  // of a record's kind
	intentMost    = 16 << 10 // bytes of one record
)

var intentTable = crc32.MakeTable(crc32.Castagnoli)

// OpenIntents takes up the intent log in mem, which has IntentsSize bytes, or makes one. It may hold changes of
// a process that was killed: see Pending.
func OpenIntents(mem []byte) (*Intents, error) {
	log := &Intents{mem: mem, ring: mem[intentHeader:]}
	le := binary.LittleEndian
	if string(mem[:8]) != intentMagic {
		clear(mem[:intentHeader])
		le.PutUint32(mem[8:], intentVersion)
		copy(mem, intentMagic)
	}
	if v := le.Uint32(mem[8:]); v != intentVersion {
		return nil, fmt.Errorf("version %d is not known to this program", v)
	}
	log.head, log.tail = log.word(24).Load(), log.word(32).Load()
	return log, nil
}

// word is a number of the header.
func (l *Intents) word(off int) *atomic.Uint64 {
	return (*atomic.Uint64)(unsafe.Pointer(&l.mem[off]))
}

// Begin makes the log empty, for changes of a session of a cluster.
func (l *Intents) Begin(session uint64, cluster string) {
	l.word(16).Store(0)
	clear(l.mem[40:intentHeader])
	copy(l.mem[40:intentHandle-1], cluster)
	copy(l.mem[intentHandle:intentBoot-1], l.handle)
	copy(l.mem[intentBoot:intentHeader-1], l.boot)
	if l.mem[12] = 0; l.behind {
		l.mem[12] = 1
	}
	l.first += len(l.open) // Done may still be called for those of the last session
	l.head, l.tail, l.copied, l.marked, l.open = 0, 0, 0, 0, nil
	l.word(24).Store(0)
	l.word(32).Store(0)
	l.word(16).Store(session)
	l.touch()
}

func (l *Intents) touch() {
	if l.Touched != nil {
		l.Touched()
	}
}

// Changes passes on the bytes that a copy lacks since the last call, or all that it needs. The copy is valid after each
// put: a record is marked as done only after the header has the records that may have taken its place.
func (l *Intents) Changes(all bool, put func(offset int, b []byte)) {
	records := func(from, to uint64) {
		for from = max(from, l.head); from < to && to-from <= intentRing; {
			at := from % intentRing
			n := min(to-from, intentRing-at)
			put(intentHeader+int(at), l.ring[at:at+n])
			from += n
		}
	}
	if all {
		l.copied = 0
	}
	records(l.copied, l.tail)
	put(0, l.mem[:intentHeader])
	records(l.marked, l.copied)
	l.copied, l.marked = l.tail, l.tail
}

// room says whether there is room for more records: enough for all that ask at once.
func (l *Intents) room() bool { return l != nil && l.tail-l.head < intentRing*3/4 }

// Add notes a change and returns its number for Done. There must be room.
func (l *Intents) Add(m wire.Message) int {
	if l == nil {
		return -1
	}
	at := int(l.tail % intentRing)
	if left := intentRing - at; left < intentMost {
		binary.LittleEndian.PutUint32(l.ring[at:], intentSkip)
		l.tail += uint64(left)
		at = 0
	}
	body := binary.LittleEndian.AppendUint16(l.ring[at+8:at+8:at+intentMost], uint16(m.Kind()))
	body, features := codec.AppendWith(body, m, uint64(wire.Supported))
	if features != 0 {
		binary.LittleEndian.PutUint16(body, uint16(m.Kind())|intentGrown)
		body = binary.LittleEndian.AppendUint64(body, features)
	}
	binary.LittleEndian.PutUint32(l.ring[at:], uint32(len(body)))
	binary.LittleEndian.PutUint32(l.ring[at+4:], crc32.Checksum(body, intentTable))
	place := intentPlace{at: l.tail, end: l.tail + uint64(8+(len(body)+7)&^7)}
	l.tail, l.open = place.end, append(l.open, place)
	l.word(32).Store(l.tail)
	l.touch()
	return l.first + len(l.open) - 1
}

// Done notes that the master has logged a change.
func (l *Intents) Done(i int) {
	if l == nil {
		return
	}
	i -= l.first
	if i < 0 || i >= len(l.open) {
		return // of a session that has ended
	}
	l.touch()
	if i > 0 {
		p := &l.open[i]
		p.done, l.marked = true, min(l.marked, p.at)
		length := (*atomic.Uint32)(unsafe.Pointer(&l.ring[p.at%intentRing]))
		length.Store(length.Load() | intentDone)
		return
	}
	for i < len(l.open) && (i == 0 || l.open[i].done) {
		l.head = l.open[i].end
		i++
	}
	l.open = l.open[i:]
	l.first += i
	l.word(24).Store(l.head)
}

// Cluster is what Begin was told last.
func (l *Intents) Cluster() string {
	name, _, _ := bytes.Cut(l.mem[40:intentHeader], []byte{0})
	return string(name)
}

// SetHandle gives the log the handle of its memory, for Begin. behind: no change waits for the copy.
func (l *Intents) SetHandle(handle string, behind bool) { l.handle, l.behind = handle, behind }

// Behind reports whether a copy may lack changes that were acknowledged. 0.6.0 clears only the handle.
func (l *Intents) Behind() bool { return l.mem[12] != 0 && l.Handle() != "" }

// Handle is what Begin has stored of SetHandle.
func (l *Intents) Handle() string {
	handle, _, _ := bytes.Cut(l.mem[intentHandle:intentBoot], []byte{0})
	return string(handle)
}

// SetBoot gives the log the host's boot ID, for Begin and Rebooted.
func (l *Intents) SetBoot(id string) { l.boot = id }

// Rebooted reports whether the changes are known to be of another boot.
func (l *Intents) Rebooted() bool {
	id, _, _ := bytes.Cut(l.mem[intentBoot:intentHeader], []byte{0})
	return len(id) > 0 && l.boot != "" && string(id) != l.boot
}

// Pending reads what a process has left: the session and its changes in order.
// Bytes that make no sense end the list.
func (l *Intents) Pending() (session uint64, list []wire.Message, err error) {
	session = l.word(16).Load()
	at, end := l.head, l.tail
	if end-at > intentRing || at%8 != 0 {
		return session, nil, errors.New("head and tail make no sense")
	}
	for at < end {
		m, n, e := decodeIntent(l.ring[at%intentRing:])
		if e != nil {
			return session, list, fmt.Errorf("record at byte %d: %w", at, e)
		}
		if m != nil {
			list = append(list, m)
		}
		at += n
	}
	return session, list, nil
}

// decodeIntent reads the record that b begins with and tells how many bytes it
// takes; a nil message is nothing that is left to do.
func decodeIntent(b []byte) (wire.Message, uint64, error) {
	if len(b) < 8 {
		return nil, 0, errors.New("cut short")
	}
	n := binary.LittleEndian.Uint32(b)
	if n == intentSkip {
		return nil, uint64(len(b)), nil
	}
	done := n&intentDone != 0
	n &^= intentDone
	if n < 2 || n > intentMost || int(n) > len(b)-8 {
		return nil, 0, fmt.Errorf("length %d", n)
	}
	if done {
		return nil, uint64(8 + (n+7)&^7), nil
	}
	body := b[8 : 8+n]
	if crc32.Checksum(body, intentTable) != binary.LittleEndian.Uint32(b[4:]) {
		return nil, 0, errors.New("wrong checksum")
	}
	kind, fields, features := wire.Kind(binary.LittleEndian.Uint16(body)), body[2:], uint64(0)
	if end := len(fields) - 8; kind&intentGrown != 0 && end >= 0 {
		kind, fields, features = kind&^intentGrown, fields[:end], binary.LittleEndian.Uint64(fields[end:])
	}
	k, known := Kinds[kind]
	if !known {
		return nil, 0, fmt.Errorf("kind %#x", uint16(kind))
	}
	m := k.Req()
	if err := codec.DecodeWith(fields, m, features); err != nil {
		return nil, 0, err
	}
	return m, uint64(8 + (n+7)&^7), nil
}
