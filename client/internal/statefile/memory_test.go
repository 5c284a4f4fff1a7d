package statefile

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"
)

func TestMemoryOutlivesItsProcess(t *testing.T) {
	const size = 12345
	m, path := NewMemory(size), filepath.Join(t.TempDir(), "file")
	if m.id < 0 {
		t.Skip("no shared memory")
	}
	defer m.Remove()
	m.Bytes[size-1] = 7
	m.setPath(path)
	later := time.Now().Add(time.Hour)
	removeIfAbandoned(m.id, later) // it is attached
	m.Detach()
	removeIfAbandoned(m.id, time.Now().Add(-time.Hour)) // its next worker may come
	if err := os.WriteFile(path, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	removeIfAbandoned(m.id, later) // the next mount may come, however late
	for _, other := range []Handle{"", "x", m.Handle[:len(m.Handle)-1] + "!"} {
		if _, err := Attach(other, size); !errors.Is(err, ErrGone) {
			t.Errorf("the handle %q: %v", other, err)
		}
	}
	again, err := Attach(m.Handle, size)
	if err != nil || again.Bytes[size-1] != 7 {
		t.Fatal("its bytes are gone: ", err)
	}
	again.Detach()
	if err := os.Remove(path); err != nil {
		t.Fatal(err)
	}
	removeIfAbandoned(m.id, later)
	if _, err := Attach(m.Handle, size); !errors.Is(err, ErrGone) {
		t.Error("an abandoned segment stays: ", err)
	}
}
