package wire

import (
	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/codec"
)

// FaultKind says what is wrong with a chunkserver, or with the path to it.
type FaultKind uint8

// The kinds of faults. The numbers are on the wire: append only.
const (
	FaultSilent      FaultKind = iota + 1 // attempts to connect time out
	FaultRefused                          // they are refused, or another server answers
	FaultLargeOut                         // small packets reach the chunkserver, large ones do not
	FaultLargeIn                          // small packets come back from it, large ones do not
	FaultSlow                             // it answers far later than its peers, and not because of a disk
	FaultSlowDisk                         // one of its disks is far slower than those of its peers: see SlowDisk
	FaultDescriptors                      // a chunkserver of itself: it cannot open files
)

// Fault is what the sender of Faults has measured.
type Fault struct {
	Server chunk.Server // 0: a master
	What   FaultKind
	Age    uint32 // milliseconds since the last measurement began
	Have   uint32 // FaultSlow: microseconds that a probe took; FaultDescriptors: the limit of open files
	Usual  uint32 // FaultSlow: microseconds that the same probe took at its peers
	At     uint32 // AddrSum of the address that was probed; 0: not known
}

// AddrSum stands for an address where a message must stay small. It is never 0.
func AddrSum(addr string) uint32 { return max(chunk.Sum([]byte(addr)), 1) }

// Faults is all that a mount or chunkserver finds wrong at present; it replaces the sender's last report. It is sent
// when that changes, and every few seconds while there is anything. It has no text, so that it passes a link that
// drops large packets. Reply: FaultsReply. Masters of older versions answer Unsupported.
type Faults struct{ List []Fault }

func (*Faults) Kind() Kind { return KindFaults }
func (m *Faults) Fields(c *codec.Codec) {
	codec.List(c, &m.List, maxItems, 21, func(c *codec.Codec, f *Fault) {
		codec.Uint(c, &f.Server)
		c.U8((*uint8)(&f.What))
		c.U32(&f.Age)
		c.U32(&f.Have)
		c.U32(&f.Usual)
		if has(c, FaultAddresses) {
			c.U32(&f.At)
		}
	})
}

// FaultsReply is what the master knows beyond the sender's own report.
type FaultsReply struct {
	Healthy   uint32         // chunkservers that have room and are not suspect, for this sender
	MinCopies uint8          // the setting master.min-copies
	Down      []chunk.Server // of those reported: not connected to the master either, or at another address now
	Apart     []chunk.Server // these do not reach some other chunkserver, or are not reached by one
}

func (*FaultsReply) Kind() Kind { return KindFaultsReply }
func (m *FaultsReply) Fields(c *codec.Codec) {
	c.U32(&m.Healthy)
	c.U8(&m.MinCopies)
	for _, list := range []*[]chunk.Server{&m.Down, &m.Apart} {
		codec.List(c, list, maxItems, 8, func(c *codec.Codec, s *chunk.Server) { codec.Uint(c, s) })
	}
}

// Probe measures the path to a chunkserver, and its disks. Its data is ignored. The chunkserver times a durable write
// on each disk that has one of Chunks, and answers when they have ended, or after half a second. Reply: ProbeReply
// with Echo bytes of data. A master answers it, too. Older versions answer Unsupported.
type Probe struct {
	Echo   uint32
	Chunks []chunk.ID
}

func (*Probe) Kind() Kind { return KindProbe }
func (m *Probe) Fields(c *codec.Codec) {
	c.U32(&m.Echo)
	codec.List(c, &m.Chunks, maxItems, 8, func(c *codec.Codec, id *chunk.ID) { codec.Uint(c, id) })
}

// ProbeReply has times in nanoseconds, and counts since the chunkserver started.
type ProbeReply struct {
	Held    uint64 // for which the answer waited for disks
	Traffic uint64 // bytes that were read and written for others
	Disks   []DiskProbe
}

// DiskProbe is the timed write on one disk.
type DiskProbe struct {
	ID    uint64 // as in Disk
	Took  uint64 // so far, unless Done; a write that an earlier Probe began counts from then
	Done  bool
	Slow  bool   // as in Disk
	Ops   uint64 // that the disk has completed
	Bytes uint64 // in them
}

func (*ProbeReply) Kind() Kind { return KindProbeReply }
func (m *ProbeReply) Fields(c *codec.Codec) {
	c.U64(&m.Held)
	c.U64(&m.Traffic)
	codec.List(c, &m.Disks, maxItems, 34, func(c *codec.Codec, d *DiskProbe) {
		c.U64(&d.ID)
		c.U64(&d.Took)
		c.Bool(&d.Done)
		c.Bool(&d.Slow)
		c.U64(&d.Ops)
		c.U64(&d.Bytes)
	})
}

// SlowDisk tells a chunkserver that one of its disks is far slower than those of its peers. The disk is Slow from then
// on, until the chunkserver's own probes have been quick for a while. Reply: Empty.
type SlowDisk struct {
	ID    uint64 // as in Disk
	Took  uint64 // nanoseconds of a probe
	Usual uint64 // those of the same probe on other chunkservers
}

func (*SlowDisk) Kind() Kind { return KindSlowDisk }
func (m *SlowDisk) Fields(c *codec.Codec) {
	c.U64(&m.ID)
	c.U64(&m.Took)
	c.U64(&m.Usual)
}
