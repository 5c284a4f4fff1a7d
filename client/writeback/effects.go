package writeback

import (
	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/wire"
)

// Verb says what an Effect asks for.
type Verb uint8

// Verbs of effects.
const (
	Wake       Verb = iota // whoever waits for a change of the file looks again
	Queue                  // the background has something to do for the file
	Work                   // somebody carries out the Steps of Chunk, until Rest
	Lost                   // Bytes of Chunk are given up, because of Err; each open file learns of it once
	Refused                // Replica has not taken a write, because of Err, and is to be dropped
	Waiting                // for the log: a chunkserver has to come back, says Err
	Noted                  // the intent log need not keep Intents any longer
	Bury                   // the inode, or the session, is no more
	Forfeit                // for the log: all that the master does not know is given up, says Err
	Small                  // Buf has all bytes of a small file, which are durable; whoever takes it releases it
	Harden                 // Chunk has a run: what Chunk.Accepted returns is to be made durable
	Uncoded                // for the log: Chunk, and the file for a while, is written as copies, because of Err
	Invalidate             // a write has failed: caches above the file may hold bytes, size or times that it does not have
	Withdrawn              // as Invalidate, but nothing is lost: the file was stranded and Secured
)

// Effect is begun before the lock of the file is let go.
type Effect struct {
	Do      Verb
	Chunk   *Chunk
	Replica wire.Replica
	Bytes   int64
	Err     error
	Intents []int
	Buf     *Buffer
	Len     uint32 // bytes in Buf
}

// Take returns the effects since the last call. The list is good until the next one.
func (f *File) Take() []Effect {
	if len(f.out) == 0 {
		return nil
	}
	out := f.out
	clear(f.spare[:cap(f.spare)])
	f.out, f.spare = f.spare[:0], out
	return out
}

// say asks for something that needs to be asked for once only.
func (f *File) say(v Verb) {
	for i := range f.out {
		if f.out[i].Do == v {
			return
		}
	}
	f.out = append(f.out, Effect{Do: v})
}

// Action says what a Step is.
type Action uint8

// Actions of steps.
const (
	Rest       Action = iota // nothing, for now: an effect says when there is something again
	Pause                    // let For nanoseconds pass
	AskLease                 // ask for the write lease; tell Granted
	Regain                   // ask for W, which was lost; tell RegainedW
	Send                     // send Extents to Loc; tell Connected, and Answered for each answer
	Probe                    // try to reach Replicas; tell Probed
	Drop                     // have the master drop Failed from Loc and raise the others, perhaps all; tell Dropped
	Hide                     // send Request to the master; tell Hid
	AskParts                 // send Request to the master; tell GotParts
	WriteParts               // send the batches of Encoder, then a Sync for each part, on one connection each; tell PartsWritten
	Seal                     // send Request to the master; tell Sealed
)

// Step is one thing to do for a chunk, without the lock.
type Step struct {
	Do       Action
	For      int64         // Pause
	Why      string        // of a Pause, for the log; empty when there is nothing to say
	Err      error         // that made it necessary
	Loc      wire.ChunkLoc // of AskLease only the Token, for wire.Lease.Refused
	Create   bool          // a replica may have to make its copy
	Again    bool          // the extents are sent once more
	Whole    bool          // Drop: all that was ever written to the chunk is sent again, see wire.LeaseFail.Refill
	Durable  bool          // Drop: some of it cannot be, see wire.LeaseFail.Durable
	Extents  []*Extent
	Replicas []wire.Replica
	Failed   []chunk.Server
	Request  wire.Message
	Encoder  *Encoder
	Reserved bool // Seal: the replicas have reserved space for the bytes, which they will not get

	// Round tells answers to this step from those of other leases.
	Round uint32

	at     int64                  // when it began
	losses int                    // of W by then
	broken map[chunk.Server]error // what the Probe is about
}
