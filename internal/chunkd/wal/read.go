package wal

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/engine"
)

// Wanted says what a hard disk knows of the log that it depends on.
type Wanted struct {
	Disk, ID uint64
	Durable  uint64 // the record with this number is known to have reached the SSD
	From     uint64 // the hard disk has the contents of all records with a lower tag
}

// Read returns the payloads of the records with tag w.From or higher, oldest first. It fails if one is missing or
// damaged, except for a last record that was still being written.
func (d *Device) Read(w Wanted) ([][]byte, error) {
	f, err := d.current.Load().disk.Open(w.File())
	if err != nil {
		return nil, err
	}
	defer func() { _ = f.Close() }() // nothing was written
	_ = d.do(f, engine.Sync, nil, 0) // as in ReadPath
	return w.ReadFile(f, f.Size())
}

// ReadFile is Device.Read for the file of a log, which is durable.
func (w Wanted) ReadFile(f source, size int64) ([][]byte, error) {
	records, err := scan(f, size)
	if err != nil {
		return nil, err
	}
	return w.choose(slices.DeleteFunc(records, func(r record) bool { return r.id != w.ID }))
}

// File is the name of the log's file.
func (w Wanted) File() string { return fileName(w.Disk) }

// choose goes back from the newest record until it has all that are wanted.
func (w Wanted) choose(records []record) (payloads [][]byte, err error) {
	if len(records) == 0 {
		return nil, errors.New("the file is of another start of the chunkserver")
	}
	var later *record
	for i := len(records) - 1; i >= 0 && (later == nil || later.number == records[i].number+1); i-- {
		r := &records[i]
		payload, err := r.read()
		switch {
		case errors.Is(err, errChecksum) && i == len(records)-1: // torn, so never acknowledged
			continue
		case err != nil:
			return nil, err
		case later == nil && r.number < w.Durable:
			return nil, fmt.Errorf("it is outdated, or its end is damaged: %d records are missing", w.Durable-r.number)
		}
		if later = r; r.tag >= w.From {
			payloads = append(payloads, payload)
		}
		if r.before < w.From {
			slices.Reverse(payloads)
			return payloads, nil
		}
	}
	return nil, errors.New("a record is missing")
}

// source is a file with a log.
type source interface {
	ReadAt(buf []byte, off int64) error
}

// record is a header that was found in a file.
type record struct {
	header
	file source
	off  int64
}

// scan returns the records of a file that have a valid header, by their numbers.
func scan(f source, size int64) (records []record, err error) {
	buf := engine.Alloc(1 << 20)
	defer engine.Free(buf)
	for at := int64(0); at < size; at += int64(len(buf)) {
		part := buf[:min(int64(len(buf)), size-at)]
		if err := f.ReadAt(part, at); err != nil {
			return nil, err
		}
		for i := 0; i < len(part); i += engine.Align {
			if h, ok := decodeHeader(part[i:]); ok && at+int64(i)+padded(int(h.length)) <= size {
				records = append(records, record{h, f, at + int64(i)})
			}
		}
	}
	slices.SortFunc(records, func(a, b record) int { return cmp.Compare(a.number, b.number) })
	return records, nil
}

var errChecksum = errors.New("it fails its checksum")

// read returns the payload of a record.
func (r *record) read() ([]byte, error) {
	buf := engine.Alloc(int(padded(int(r.length))))
	defer engine.Free(buf)
	if err := r.file.ReadAt(buf, r.off); err != nil {
		return nil, err
	}
	payload := buf[headerSize:][:r.length]
	if chunk.Sum(payload) != r.sum {
		return nil, fmt.Errorf("record %d: %w", r.number, errChecksum)
	}
	return slices.Clone(payload), nil
}

// Record is a record of a log, as Dump reports it.
type Record struct {
	Log     uint64
	Number  uint64
	Off     int64
	Tag     uint64
	Payload []byte
	Err     error // why there is no payload
}

// Dump calls fn for the records in the file of a log, oldest first, until fn fails. They include records that the hard
// disk has long had, and records whose ends have been overwritten since.
func Dump(f io.ReaderAt, size int64, fn func(Record) error) error {
	records, err := scan(plainFile{f}, size)
	if i := slices.IndexFunc(records, func(r record) bool { return r.off == 0 }); i >= 0 {
		id := records[i].id // on a whole device, earlier logs may have left records behind those of this one
		records = slices.DeleteFunc(records, func(r record) bool { return r.id != id })
	}
	for i := 0; i < len(records) && err == nil; i++ {
		r := &records[i]
		payload, bad := r.read()
		err = fn(Record{r.id, r.number, r.off, r.tag, payload, bad})
	}
	return err
}

type plainFile struct{ r io.ReaderAt }

func (f plainFile) ReadAt(buf []byte, off int64) error {
	_, err := f.r.ReadAt(buf, off)
	return err
}
