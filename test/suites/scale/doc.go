// Package scale fills a segment store with up to terabytes through its public API, and asserts what must not grow
// with it: resident memory, the seeks of a start, and what a checkpoint and a stop write. "make scale" runs it at a
// given size, and "make scale-disk" for a whole disk of 20 TB.
// "make aged" writes a store over in four ways, on a disk whose operations take simulated time, and prints
// what that costs. No package imports it.
//
// The disk is simulated. All payload is zeros and is not stored; headers, seals and index files are kept compressed
// and outside of Go's heap, so that the heap is the store's. Time is simulated too (testing/synctest): the store's
// timers see data arrive at the speed of a hard disk, and its background work is done whenever the writer sleeps.
package scale
