package report

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/varvefs/varve/internal/data/class"
	"github.com/varvefs/varve/wire"
)

// MapFile is the file of the setting master.topology.
type MapFile struct {
	Name    string
	Differs bool  // from the map that is in force
	Err     error // why it has no map
}

// onHost is the address of a chunkserver, with the name of its host if that is known.
func onHost(addr, name string) string {
	if name == "" || strings.HasPrefix(addr, name+":") {
		return addr
	}
	return addr + " on " + name
}

// at is what a sentence calls a chunkserver.
func at(s *wire.ServerStatus) string { return onHost(s.Addr, s.Name) }

// sites reports racks and labels that are not what they were probably meant to be.
func (f *findings) sites() {
	f.mapFile()
	f.noRack()
	var racks, labels []wire.Problem
	for i := range f.Leader.Servers {
		s := &f.Leader.Servers[i]
		if s.RackFrom == wire.FromSetting && s.RackSetting != "" && s.RackSetting != s.Rack {
			racks = append(racks, wire.Problem{
				Kind: "rack-conflict", Level: wire.LevelWarning, Server: s.ID,
				Text: fmt.Sprintf("Chunkserver %s names the rack %s, but another on its host names %s, which counts "+
					"for both.", at(s), s.RackSetting, s.Rack),
				Remedy: "Give all chunkservers of the host the same chunkd.rack, and reload them.",
			})
		}
		if _, err := class.ParseLabels(s.LabelsSetting); err != nil && s.LabelsFrom != wire.FromCommand {
			labels = append(labels, wire.Problem{
				Kind: "labels-invalid", Level: wire.LevelWarning, Server: s.ID,
				Text:   fmt.Sprintf("A part of chunkd.labels of chunkserver %s is ignored: %v.", at(s), err),
				Remedy: "Correct the setting, and reload the chunkserver (systemctl reload varve-chunkd).",
			})
		}
	}
	for _, list := range [][]wire.Problem{racks, labels} {
		f.problems = append(f.problems, list[:min(len(list), mostFindings)]...)
	}
}

// mapFile reports a file of master.topology that is not in force.
func (f *findings) mapFile() {
	file := &f.Leader.MapFile
	p := wire.Problem{Kind: "topology-file", Level: wire.LevelWarning}
	switch {
	case file.Err != nil:
		first, _, _ := strings.Cut(file.Err.Error(), "\n")
		p.Text = fmt.Sprintf("The leading master cannot use the file of master.topology: %s.", first)
		p.Remedy = "Correct the file on that host, or take the setting out. Until then racks stay as they are."
	case file.Differs:
		p.Text = fmt.Sprintf("The file %s of the leading master (master.topology) differs from the map of racks that "+
			"is in force.", file.Name)
		p.Remedy = "If the file is right, run the command on that host. Else write what 'varve topology list' prints " +
			"into it, or take the setting out."
		p.Command = "varve topology load " + quoted(file.Name)
	default:
		return
	}
	f.add(p)
}

// noRack reports hosts without a rack among hosts that have one. Each may really be in the rack of another copy.
func (f *findings) noRack() {
	var hosts []string
	racks := false
	for i := range f.Leader.Servers {
		if s := &f.Leader.Servers[i]; s.State == "up" && s.Rack == "" {
			hosts = append(hosts, cmp.Or(s.Name, s.Host))
		} else if s.State == "up" {
			racks = true
		}
	}
	if !racks || len(hosts) == 0 {
		return
	}
	slices.Sort(hosts)
	hosts = slices.Compact(hosts)
	list := strings.Join(hosts[:min(len(hosts), mostFindings)], ", ")
	if more := len(hosts) - mostFindings; more > 0 {
		list += fmt.Sprintf(" and %d more", more)
	}
	f.add(wire.Problem{
		Kind: "no-rack", Level: wire.LevelWarning,
		Text: fmt.Sprintf("Some hosts have no rack while others have one: %s. They count as one more rack, so copies "+
			"that should be in different racks may share one.", list),
		Remedy: "Give each its rack: by 'varve server rack HOST RACK', chunkd.rack, or 'varve topology load'.",
	})
}
