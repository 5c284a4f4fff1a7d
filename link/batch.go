package link

// Batch is for one goroutine that answers many requests in a row. Answers that follow each other on one connection are
// given to its write goroutine together, which would else be woken for every few of them. They keep their order
// with all else that is sent there, and leave at the latest with Flush. The zero value is ready.
type Batch struct {
	Direct bool // the goroutine has time to write them itself, as far as the socket takes them without waiting

	conn *Conn // on which answers wait; nil: none do
}

func (b *Batch) add(c *Conn, f frame) {
	if c != b.conn {
		b.Flush()
		b.conn = c
	}
	f.lazy = true
	c.queue(f)
}

// Flush lets the answers leave that wait. Unless b is Direct it makes no system call on a socket.
func (b *Batch) Flush() {
	if b.conn != nil {
		b.conn.flush(!b.Direct)
		b.conn = nil
	}
}
