package wal

import (
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/varvefs/varve/engine"
)

// An SSD counts as slow when slowRecords records of a log in a row have each taken SlowWrite or longer, and slowFor
// together. A single stall does not count, however long.
const (
	SlowWrite   = 100 * time.Millisecond // several flushes of a hard disk
	slowRecords = 8
	slowFor     = 5 * time.Second
)

// Log is the writing end of one hard disk's log: a ring of records, of which one at a time is being written. Writes that
// arrive meanwhile share the next record.
type Log struct {
	conn *connection
	file engine.File
	id   uint64

	next    uint64 // number of the next record
	durable uint64 // number of the last record that is on the SSD
	tag     uint64 // of the last record that was begun
	live    []span // the records that must not be overwritten, oldest first; the last one always is among them
	needed  int    // how many records at the end of live are not released

	began    time.Time     // of the last record
	slow     int           // slow records in a row
	slowTime time.Duration // the total time of the slow records in a row
}

// span is where a record lies.
type span struct {
	off, size int64
	tag       uint64
}

// newID draws the identity of a log, which is not 0. Users cannot know it, so their data never passes for a record.
func newID() (id uint64) {
	for b := make([]byte, 8); id == 0; id = le.Uint64(b) {
		_, _ = rand.Read(b) // it never fails
	}
	return id
}

// format writes the first record, which is empty.
func (l *Log) format() error {
	op, _ := l.Begin(0, 0, func([]byte) {})
	op.Err = l.conn.device.do(l.file, op.Kind, op.Buf, op.Off)
	l.Release(0)
	return l.End(op)
}

// ID distinguishes this log from all others, including earlier ones of the same disk.
func (l *Log) ID() uint64 { return l.id }

// Err returns nil, or the reason why the log takes no more records. The error stays even if the device is connected
// again.
func (l *Log) Err() error { return l.conn.err() }

// Failed returns a channel that is closed when the log has an Err.
func (l *Log) Failed() <-chan struct{} { return l.conn.ctx.Done() }

// Fail takes the SSD that holds the log out of use.
func (l *Log) Fail(why error) { l.conn.fail(why) }

// File is where the operations from Begin are submitted.
func (l *Log) File() engine.File { return l.file }

// Durable is the number of the last record that is on the SSD.
func (l *Log) Durable() uint64 { return l.durable }

// Begin makes a record of n bytes, which fill writes, and returns the operation that stores it. The caller sets its Done,
// submits it, and calls End before the next Begin. ok is false if there is no room.
func (l *Log) Begin(tag uint64, n int, fill func(payload []byte)) (op *engine.Op, ok bool) {
	size := padded(n)
	off, ok := l.place(size)
	if !ok {
		return nil, false
	}
	buf := engine.Alloc(int(size))
	fill(buf[headerSize : headerSize+n])
	h := header{id: l.id, number: l.next, tag: tag, before: l.tag, length: uint32(n)}
	h.put(buf)
	l.next, l.tag, l.began = l.next+1, tag, time.Now()
	l.live, l.needed = append(l.live, span{off, size, tag}), l.needed+1
	l.conn.device.backlog.Add(size)
	return &engine.Op{Kind: engine.WriteSync, Buf: buf, Off: off}, true
}

// place finds room for a record: after the last one, or else at the start of the file.
func (l *Log) place(size int64) (off int64, ok bool) {
	if len(l.live) == 0 {
		return 0, true
	}
	oldest, last := l.live[0], l.live[len(l.live)-1]
	switch end := last.off + last.size; {
	case oldest.off > last.off:
		return end, end+size <= oldest.off
	case end+size <= l.file.Size():
		return end, true
	}
	return 0, size <= oldest.off
}

// End takes the operation from Begin back, and returns its error. An error fails the device.
func (l *Log) End(op *engine.Op) error {
	l.conn.device.written.Add(int64(len(op.Buf)))
	engine.Free(op.Buf)
	if op.Err != nil {
		l.Fail(op.Err)
		return op.Err
	}
	l.durable = l.next - 1
	if l.conn.device.Do == nil { // with Do set, the time is a test's and means nothing
		l.timed(time.Since(l.began))
	}
	return nil
}

// timed notes how long a record has taken, and fails a slow SSD.
func (l *Log) timed(took time.Duration) {
	if took < SlowWrite {
		l.slow, l.slowTime = 0, 0
		return
	}
	if l.slow, l.slowTime = l.slow+1, l.slowTime+took; l.slow >= slowRecords && l.slowTime >= slowFor {
		l.Fail(fmt.Errorf("%w: %d synced writes in a row took %v", ErrSlow, l.slow, l.slowTime.Round(time.Millisecond)))
	}
}

// Release lets the records be overwritten whose tags are at most tag.
func (l *Log) Release(tag uint64) {
	for ; l.needed > 0 && l.live[len(l.live)-l.needed].tag <= tag; l.needed-- {
		l.conn.device.backlog.Add(-l.live[len(l.live)-l.needed].size)
	}
	l.live = slices.Delete(l.live, 0, len(l.live)-max(l.needed, 1))
}

// Forget takes the log out of the device's Stats. Only End and Close may follow.
func (l *Log) Forget() {
	l.Release(l.tag)
	l.conn.logs.Add(-1)
}

// Close closes the file after Forget, and removes it unless keep says that the hard disk still depends on it. It may
// run concurrently with End. It does not touch an SSD that has failed, and does not wait long for one that hangs.
func (l *Log) Close(keep bool) error {
	c := l.conn
	if c.err() != nil {
		return nil
	}
	closed := make(chan error, 1)
	work := func() {
		err := l.file.Close()
		if c.acquire(nil) == nil {
			err = errors.Join(err, c.drop(l, keep))
			c.release()
		}
		closed <- err
	}
	if c.device.Do != nil {
		work()
	} else {
		go work()
	}
	select {
	case err := <-closed:
		return err
	case <-time.After(closePatience):
		return fmt.Errorf("the SSD has not answered for %v", closePatience)
	}
}
