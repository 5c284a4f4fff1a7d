package segment

import (
	"fmt"
	"io"
	"os"

	"github.com/varvefs/varve/internal/chunkd/wal"
)

// recordView is a record of a write-ahead log in the JSON form of InspectWAL.
type recordView struct {
	Log     string         `json:"wal"`
	Number  uint64         `json:"record"`
	Off     int64          `json:"off"`
	Entries []walEntryView `json:"entries"`
	Damage  string         `json:"damage,omitempty"`
}

type walEntryView struct {
	Frame uint64 `json:"frame"`
	entryView
}

// InspectWAL prints the records in the file of a write-ahead log, as text, or as JSON with one object a line.
func InspectWAL(path string, w io.Writer, asJSON bool) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }() // it is only read
	info, err := f.Stat()
	if err != nil {
		return err
	}
	p, found := &inspector{w: w}, false
	if info.Mode().IsRegular() && info.Size() <= wal.MaxSize {
		err = wal.Dump(f, info.Size()&^(blockSize-1), func(r wal.Record) error {
			v := viewOfRecord(r)
			if found = true; asJSON {
				p.object(v)
			} else {
				v.print(p)
			}
			return p.err
		})
	}
	if err == nil && !found {
		err = fmt.Errorf("%s is no write-ahead log; name one of the files wal-* in the directory of a chunkserver's SSD", path)
	}
	return err
}

func viewOfRecord(r wal.Record) *recordView {
	v := &recordView{Log: fmt.Sprintf("%016x", r.Log), Number: r.Number, Off: r.Off, Entries: []walEntryView{}}
	record, err := decodeWALRecord(r.Payload)
	if r.Err != nil {
		err = r.Err
	}
	if err != nil {
		v.Damage = err.Error()
	}
	for _, e := range record.entries {
		v.Entries = append(v.Entries, walEntryView{e.seq, entryView{
			Kind: kindName(e.kind), Chunk: e.chunk, Version: e.version, Writes: e.writes, Off: e.off, Len: e.len, Sums: len(e.sums),
		}})
	}
	return v
}

func (v *recordView) print(p *inspector) {
	p.printf("record %d of log %s at %d\n", v.Number, v.Log, v.Off)
	for _, e := range v.Entries {
		p.printf("  frame %d: %s chunk %v version %d writes %d%s bytes %d+%d\n", e.Frame, e.Kind, e.Chunk, e.Version,
			e.Writes&^writeFlags, flagNames(e.Writes), e.Off, e.Len)
	}
	if v.Damage != "" {
		p.printf("  torn, overwritten or damaged: %s\n", v.Damage)
	}
}
