package activity

import (
	"slices"
	"testing"
	"time"

	"github.com/varvefs/varve/wire"
)

var noon = time.Date(2026, 1, 1, 12, 0, 0, 0, time.UTC)

func TestRates(t *testing.T) {
	s := NewSample(noon, &wire.Activity{Nanos: 2e9, Did: wire.Usage{Ops: 10, Read: 4096, Written: 3}})
	if ops, read, written := s.Rates(noon.Add(staleAfter)); ops != 5 || read != 2048 || written != 2 {
		t.Errorf("rates %d, %d, %d", ops, read, written)
	}
	for name, s := range map[string]*Sample{"is silent": s, "has never reported": nil} {
		if ops, _, _ := s.Rates(noon.Add(2 * staleAfter)); ops != 0 {
			t.Errorf("a mount that %s does %d operations", name, ops)
		}
	}
}

// TestOperationsAge: the counts of an idle mount move on with the hours.
func TestOperationsAge(t *testing.T) {
	mounts := []Mount{{Session: 7, Sample: NewSample(noon, &wire.Activity{This: []uint64{5}, Last: []uint64{3}})}, {}}
	for hours, want := range [][2]uint64{{5, 3}, {0, 5}, {0, 0}} {
		list := Operations(mounts, noon.Add(time.Duration(hours)*time.Hour)).Mounts
		if m := list[0]; m.Session != "7" || [2]uint64{m.This[0], m.Last[0]} != want {
			t.Errorf("after %d hours: %+v", hours, m)
		}
		if len(list[1].This) != int(wire.CallKinds) {
			t.Errorf("without a sample: %+v", list[1])
		}
	}
}

func TestRank(t *testing.T) {
	var mounts []Mount
	for i := range uint64(2 * topLimit) {
		mounts = append(mounts, Mount{Session: i, Sample: NewSample(noon, &wire.Activity{
			Nanos: 1e9, Watched: 2e9, Did: wire.Usage{Ops: i},
			Users: []wire.Usage{{ID: 1000, Ops: 2}}, Files: []wire.Usage{{ID: 100 + i, Ops: 2 * i}},
		})})
	}
	top := Rank(mounts, nil, noon)
	if top.Seconds != 2 || len(top.Mounts) != topLimit || top.Mounts[0].Session != "99" || top.Servers == nil {
		t.Errorf("%+v", top)
	}
	if !slices.Equal(top.Users, []wire.TopEntry{{Name: "1000", Ops: 2 * topLimit}}) {
		t.Errorf("users %+v", top.Users)
	}
	if len(top.Files) != topLimit || top.Files[0] != (wire.TopEntry{Session: "99", Ino: 199, Ops: 99}) {
		t.Errorf("files %+v", top.Files)
	}
}

// TestRankWaitsForBusyMounts: Seconds is 0 only while a mount may still send its users and files.
func TestRankWaitsForBusyMounts(t *testing.T) {
	busy := &wire.Activity{Nanos: 1e9, Did: wire.Usage{Ops: 1}}
	for name, c := range map[string]struct {
		sample *Sample
		want   float64
	}{
		"new":    {nil, 0},
		"busy":   {NewSample(noon, busy), 0},
		"idle":   {NewSample(noon, &wire.Activity{Nanos: 1e9}), 1},
		"silent": {NewSample(noon.Add(-2*staleAfter), busy), 1},
	} {
		if got := Rank([]Mount{{Sample: c.sample}}, nil, noon).Seconds; got != c.want {
			t.Errorf("%s: %v seconds", name, got)
		}
	}
}

func TestMeter(t *testing.T) {
	var m Meter
	m.Start(noon)
	m.CountRead()
	m.CountRead()
	m.CountChanges(10)
	m.CountBatch()
	m.Sleep(noon)
	m.Wake(noon.Add(1500 * time.Millisecond))
	busy := m.Roll(noon.Add(2*time.Second), 40)
	if busy != 0.25 || m.Rates() != (wire.RateStatus{Reads: 1, Changes: 5, Batches: 1}) || m.Due() != 0 {
		t.Errorf("busy %v, %+v, due %d", busy, m.Rates(), m.Due())
	}
	busy = m.Roll(noon.Add(3*time.Second), 50)
	if busy != 1 || m.Rates() != (wire.RateStatus{}) || m.Due() != 40 {
		t.Errorf("next interval: busy %v, %+v, due %d", busy, m.Rates(), m.Due())
	}
}

func TestWatch(t *testing.T) {
	var m Meter
	if left := m.WatchLeft(noon); left != 0 {
		t.Errorf("before a tool has asked: %v", left)
	}
	m.Watch(noon)
	for after, want := range map[time.Duration]time.Duration{time.Second: watchFor - time.Second, time.Hour: 0} {
		if left := m.WatchLeft(noon.Add(after)); left != want {
			t.Errorf("after %v: %v", after, left)
		}
	}
}
