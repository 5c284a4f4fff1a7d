package clock

import (
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// Boot is the kernel's clock, though it rarely asks the kernel.
func TestBoot(t *testing.T) {
	for range 1000 {
		before := read(unix.CLOCK_BOOTTIME)
		now := Boot()
		if after := read(unix.CLOCK_BOOTTIME); now < before-2*time.Millisecond || now > after+2*time.Millisecond {
			t.Fatalf("Boot is %v, the boot clock went from %v to %v", now, before, after)
		}
	}
}

// A sleep shows in the distance between the wall clock and Go's time.
func TestBootAfterSleep(t *testing.T) {
	const slept = time.Hour
	Boot()
	d := *ahead.Load()
	ahead.Store(&distance{d.wall - slept, d.boot - slept}) // as it was before
	if now, real := Boot(), read(unix.CLOCK_BOOTTIME); real-now > time.Minute {
		t.Errorf("Boot is %v behind", real-now)
	}
}

func TestAlarm(t *testing.T) {
	a, err := NewAlarm()
	if err != nil {
		t.Fatal(err)
	}
	for _, at := range []time.Duration{0, Boot(), Boot() + 5*time.Millisecond} {
		if err := a.Wait(at); err != nil {
			t.Fatal(err)
		}
		if now := Boot(); now < at {
			t.Errorf("it went off %v early", at-now)
		}
	}
	done := make(chan error)
	go func() { done <- a.Wait(Boot() + time.Hour) }()
	if err := a.Close(); err != nil {
		t.Fatal(err)
	}
	if err := <-done; err == nil {
		t.Error("a closed alarm went off")
	}
}

func TestRemote(t *testing.T) {
	var r Remote
	if _, ok := r.Now(); ok {
		t.Error("it knows a time that nobody has told")
	}
	there := time.Now().Add(-time.Hour)
	r.Heard(there, Boot())
	now, ok := r.Now()
	if d := now.Sub(there); !ok || d < 0 || d > time.Minute {
		t.Errorf("it is %v there, %t", now, ok)
	}
}

func BenchmarkBoot(b *testing.B) {
	for b.Loop() {
		Boot()
	}
}

func TestAlarmOfOldKernel(t *testing.T) {
	a, err := newAlarm(unix.CLOCK_MONOTONIC)
	if err != nil {
		t.Fatal(err)
	}
	at := read(unix.CLOCK_BOOTTIME) + 120*time.Millisecond
	if err := a.Wait(at); err != nil || read(unix.CLOCK_BOOTTIME) < at {
		t.Errorf("it went off early: %v", err)
	}
	time.AfterFunc(time.Millisecond, func() { _ = a.Close() })
	if a.Wait(at+time.Hour) == nil {
		t.Error("Close is no error")
	}
}
