// Package iosched shares the time of one disk between reads, writes and background work. It is a pure machine: package
// segment tells it what waits and what has ended, gives it the time, and starts what it picks. It has no clock, no
// goroutine and no lock; the caller holds the store's.
package iosched
