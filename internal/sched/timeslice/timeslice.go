// Package timeslice decides how long one mount keeps a file, a chunk, a lock or a directory that other mounts wait for.
// A hand-over costs round trips and syncs, and a call of the holder far less. So a time slice lasts several hand-overs,
// as GFS2's minimum hold time does, unless the holder becomes idle. A slice only delays: coherence never depends on it.
//
// Mounts and the master each own their slices. The package is pure; times are monotonic nanoseconds.
package timeslice

const (
	// IdleLeast is the shortest pause that ends a slice.
	IdleLeast int64 = 1e6
	idleShare int64 = 16 // a long slice ends only after a pause of 1/idleShare of its length

	shortest, longest int64 = 5e6, 250e6
	noticed           int64 = 40e6 // users notice a longer wait, so beyond it a slice grows more slowly
)

// Length returns how long a slice lasts if a hand-over takes handOver: eight times as long, or less for slow
// hand-overs, within fixed bounds.
func Length(handOver int64) int64 {
	return max(shortest, min(8*handOver, noticed+2*handOver, longest))
}

// Slice is one time slice. The zero value is over.
type Slice struct {
	until int64
	used  int64
	idle  int64 // the slice ends early if this much time passes after used
}

// Begin starts a slice. lag is the pause that the caller sees between two uses even if the holder is busy, such as a
// round trip.
func Begin(now, handOver, lag int64) Slice {
	length := Length(handOver)
	return Slice{until: now + length, used: now, idle: max(IdleLeast, length/idleShare) + lag}
}

// Use records that the holder was active at time at.
func (s *Slice) Use(at int64) { s.used = at }

// Extended returns the slice with a later limit.
func (s Slice) Extended(by int64) Slice {
	s.until += by
	return s
}

// Limit is when the slice ends however busy its holder is; 0 for the zero value.
func (s Slice) Limit() int64 { return s.until }

// End is when the slice ends unless it is used before.
func (s Slice) End() int64 { return min(s.until, s.used+s.idle) }
