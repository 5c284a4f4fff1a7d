package segment

import (
	"errors"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/engine"
	"github.com/varvefs/varve/internal/chunkd/wal"
)

func sampleRecord() (b []byte, entries []walEntry) {
	data := fill(100, 1)
	entries = []walEntry{
		{entry{kind: kindData, chunk: 7, version: 3, writes: flagOpen | 2, off: 4090, len: 100}, 11, chunk.AppendSums(nil, 4090, data), data},
		{entry: entry{kind: kindZero, chunk: 7, version: 3, writes: flagOpen | 3, off: 5, len: 6}, seq: 11},
		{entry: entry{kind: kindState, chunk: 7, version: 4}, seq: 12},
		{entry: entry{kind: kindDelete, chunk: 8}, seq: 12},
	}
	b = appendWALPrefix(b, &[heads]head{{durable: mark{seq: 10}}, {durable: mark{seq: 20}}, {durable: mark{seq: 30}}})
	for _, e := range entries {
		var sums []byte
		for _, sum := range e.sums {
			sums = le.AppendUint32(sums, sum)
		}
		b = appendWALEntry(b, e.seq, &e.entry, sums, e.data)
	}
	return b, entries
}

func TestWALFormat(t *testing.T) {
	b, entries := sampleRecord()
	golden(t, "wal-record", b)
	record, err := decodeWALRecord(b)
	got := record.entries
	for i := range got {
		if len(got[i].sums) == 0 {
			got[i].sums = nil
		}
	}
	if err != nil || record.durable != [heads]uint64{10, 20, 30} || !reflect.DeepEqual(got, entries) {
		t.Errorf("decoded %+v, %v", got, err)
	}
	block, s := make([]byte, blockSize), sampleSuper()
	s.clones, s.wal = true, walState{id: 0x1122334455667788, from: 99, lost: true}
	s.put(block, 2)
	golden(t, "superblock-wal", block)
	if got, err := decodeSuper(block, 2); err != nil || !reflect.DeepEqual(got, s) {
		t.Errorf("decoded %+v, %v", got, err)
	}
}

func FuzzWALRecord(f *testing.F) {
	b, _ := sampleRecord()
	f.Add(b)
	f.Fuzz(func(t *testing.T, b []byte) {
		record, _ := decodeWALRecord(b)
		for _, e := range record.entries {
			if e.kind == kindData && (len(e.data) != int(e.len) || len(e.sums) != e.pieces()) || uint64(e.off)+uint64(e.len) > chunk.Size {
				t.Fatalf("accepted %+v", e.entry)
			}
		}
	})
}

func TestInspectWAL(t *testing.T) {
	t.Parallel()
	p := newHybrid(t, wal.MinSize)
	p.appendSynced(2)
	f, err := p.ssd.Open(p.walFile())
	p.must(err)
	b, path := engine.Alloc(wal.MinSize), filepath.Join(t.TempDir(), "wal")
	p.must(errors.Join(f.ReadAt(b, 0), os.WriteFile(path, b, 0o600)))
	for asJSON, want := range map[bool]string{false: "version 1 writes 2 bytes 4096+4096", true: `"writes":2,"off":4096,"len":4096`} {
		var out strings.Builder
		if p.must(InspectWAL(path, &out, asJSON)); !strings.Contains(out.String(), want) {
			t.Errorf("no %s in\n%s", want, &out)
		}
	}
	if err := InspectWAL(filepath.Dir(path), new(strings.Builder), false); err == nil || !strings.Contains(err.Error(), "wal-*") {
		t.Errorf("a directory: %v", err)
	}
}
