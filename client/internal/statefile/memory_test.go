package statefile

import (
	"errors"
	"testing"
	"time"
)

func TestMemoryOutlivesItsProcess(t *testing.T) {
	const size = 12345
	m, err := NewMemory(size)
	if err != nil {
		t.Fatal(err)
	}
	defer m.Remove()
	m.Bytes[size-1] = 7
	removeAbandoned(memoryHeader+size, time.Now().Add(time.Hour)) // it is attached
	m.Detach()
	removeAbandoned(memoryHeader+size, time.Now().Add(-time.Hour))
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
	removeAbandoned(memoryHeader+size, time.Now().Add(time.Hour))
	if _, err := Attach(m.Handle, size); !errors.Is(err, ErrGone) {
		t.Error("an abandoned segment stays: ", err)
	}
}
