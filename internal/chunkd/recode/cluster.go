package recode

import "github.com/varvefs/varve/wire"

// Cluster is how one order reaches the chunkservers, including the local one. The messages that it gets are complete
// except for their tokens. Map and Read are called concurrently if Each is concurrent.
type Cluster interface {
	// Map returns the runs of data of a replica.
	Map(from wire.Replica, m *wire.Map) ([]wire.Range, error)
	// Read reads m.Len bytes into p. It returns how many have come, and their checksums, which the caller verifies.
	Read(from wire.Replica, m *wire.Read, p []byte) (n int, sums []uint32, err error)
	// Open prepares the writes of a new chunk to one of part.Replicas.
	Open(to wire.Replica, part *wire.Part) (Target, error)

	// Each calls do for the numbers below n, concurrently if it can, and waits for all.
	Each(n int, do func(i int))
	// Alloc returns n bytes of any content, for use until Free.
	Alloc(n int) []byte
	Free(p []byte)
}

// Target is a new chunk on one chunkserver. Its methods are called one at a time.
type Target interface {
	// Write returns when the chunkserver has accepted m, and does not retain data. All writes use one connection.
	Write(m *wire.Write, data []byte) error
	// Commit makes the writes durable. It fails if their connection has ended.
	Commit() error
	// Close is the last call. What was not committed may be dropped.
	Close()
}
