package report

import (
	"errors"
	"strings"
	"testing"

	"github.com/varvefs/varve/wire"
)

func TestSites(t *testing.T) {
	for _, k := range []struct {
		kind, text string
		change     func(l *Leader, first *wire.ServerStatus)
	}{
		{"", "", func(*Leader, *wire.ServerStatus) {}},
		{"", "", func(_ *Leader, s *wire.ServerStatus) { s.RackSetting, s.RackFrom = "r2", wire.FromCommand }},
		{"", "", func(_ *Leader, s *wire.ServerStatus) { s.LabelsSetting, s.LabelsFrom = "7up", wire.FromCommand }},
		{"no-rack", "others have one: store1.", func(_ *Leader, s *wire.ServerStatus) { s.Rack = "" }},
		{"rack-conflict", "a:9422 on store1 names the rack r2, but another on its host names r1",
			func(_ *Leader, s *wire.ServerStatus) { s.RackSetting, s.RackFrom = "r2", wire.FromSetting }},
		{"labels-invalid", `"7up"`, func(_ *Leader, s *wire.ServerStatus) { s.LabelsSetting = "fast,7up" }},
		{"topology-file", "varve topology load '/my racks'",
			func(l *Leader, _ *wire.ServerStatus) { l.MapFile = MapFile{Name: "/my racks", Differs: true} }},
		{"topology-file", "master.topology: f:1: one. Correct",
			func(l *Leader, _ *wire.ServerStatus) { l.MapFile.Err = errors.New("f:1: one\nf:2: two") }},
		{"disk-full", "of chunkserver a:9422 on store1 is full",
			func(_ *Leader, s *wire.ServerStatus) { s.Disks[0].State = "full" }},
	} {
		in := healthy()
		servers := in.Leader.Servers
		servers[0].Name, servers[0].Rack, servers[1].Rack = "store1", "r1", "r2"
		k.change(in.Leader, &servers[0])
		var kinds, text string
		for _, p := range Status(in).Advice {
			kinds, text = kinds+p.Kind, p.Text+" "+p.Remedy+" "+p.Command
		}
		if kinds != k.kind || !strings.Contains(text, k.text) {
			t.Errorf("%s: %s\nwant %s: %s", kinds, text, k.kind, k.text)
		}
	}
}

func TestMisplaced(t *testing.T) {
	in := healthy()
	l := in.Leader
	l.Chunks.OnOneHost, l.Chunks.Misplaced = 1, wire.MisplacedStatus{Host: 3, Apart: 4, Labels: 5}
	want := func(want, remedy string) {
		t.Helper()
		var got string
		for _, p := range Status(in).Advice {
			if cause, ok := strings.CutPrefix(p.Kind, "misplaced-"); ok && strings.Contains(p.Remedy+p.Command, remedy) {
				got += cause + p.Text[:1] + " "
			}
		}
		if got != want {
			t.Errorf("with the remedy %q: %q, want %q", remedy, got, want)
		}
	}
	want("apart4 host2 labels5 ", "copies are being moved")
	l.Root.GoalFiles[3], l.Chunks.Matrix = 1, append(l.Chunks.Matrix, []uint64{0, 0, 0})
	want("apart4 host2 labels5 ", "varve class list")
	l.Complete = false
	want("", "")
}
