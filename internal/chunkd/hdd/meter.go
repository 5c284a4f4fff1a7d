package hdd

// The layout of the file system that a [Meter] assumes, in bytes.
const (
	block      = 4096
	inodeSize  = 512
	inodeTable = 64 << 20 // the journal lies before it
	firstFile  = 1 << 30
)

// Meter counts what files cost on a [Drive], for a simulation without time. Its drive is the bottleneck: it serves
// a request only when a caller waits for it or for room in the cache, so what is submitted together is reordered
// together. Files lie one behind the other in the order of their creation. The zero Meter is an empty disk.
type Meter struct {
	drive Drive
	files int64
	used  int64
}

// File is the place of a file on the disk.
type File struct{ inode, start int64 }

// Create places a file of size bytes, and counts a commit of the file system's journal.
func (m *Meter) Create(size int64) File {
	f := File{inodeTable + m.files*inodeSize, firstFile + m.used}
	m.files++
	m.used += size
	m.Commit()
	return f
}

// Commit counts a commit of the file system's journal, such as the removal of a file needs.
func (m *Meter) Commit() {
	m.Write(File{}, 0, block)
	m.Flush()
}

// Open counts the read of a file's inode, which the first open after a reboot needs.
func (m *Meter) Open(f File) { m.Await(m.Read(File{}, f.inode, inodeSize)) }

// Read queues a read; Await completes it.
func (m *Meter) Read(f File, off, n int64) *Request {
	r := &Request{Off: f.start + off, Len: n}
	m.drive.Submit(r)
	return r
}

// Await lets the drive work until it has served r.
func (m *Meter) Await(r *Request) {
	for !r.Served() {
		m.serve()
	}
}

// Write puts a write into the cache.
func (m *Meter) Write(f File, off, n int64) {
	for !m.drive.HasRoom(n) {
		m.serve()
	}
	m.drive.Submit(&Request{Off: f.start + off, Len: n, Write: true})
}

// Flush empties the cache.
func (m *Meter) Flush() {
	for b := m.drive.Flush(); !m.drive.Flushed(b); {
		m.serve()
	}
}

// Work lets the drive serve all that is queued, and returns what it has done so far.
func (m *Meter) Work() Work {
	for !m.drive.Idle() {
		m.serve()
	}
	return m.drive.Work()
}

// Reboot returns a meter with the same files that has counted nothing.
func (m *Meter) Reboot() Meter { return Meter{files: m.files, used: m.used} }

func (m *Meter) serve() {
	m.drive.Start()
	m.drive.Finish()
}
