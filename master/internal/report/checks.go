package report

import (
	"fmt"

	"github.com/varvefs/varve/internal/daemon/checks"
	"github.com/varvefs/varve/wire"
)

// checks reports the failing health checks of the daemons that are there.
func (f *findings) checks() {
	voter := func(id uint64, name string) string { return fmt.Sprintf("Voter %d (%s)", id, name) }
	self := "Master " + f.Self.Name
	if f.Quorum.Networked {
		self = voter(f.Self.ID, f.Self.Name)
	}
	f.failing(self, "", f.Failures)
	for i := range f.Quorum.Voters {
		if v := &f.Quorum.Voters[i]; !v.silent() {
			f.failing(voter(v.ID, v.Name), "", v.Failures)
		}
	}
	if f.Leader == nil {
		return
	}
	for _, p := range f.Leader.Peers {
		if p.Connected {
			f.failing("Chunkserver "+onHost(p.Addr, p.Name), p.ID.String(), p.Failures)
		}
	}
}

func (f *findings) failing(daemon, server string, failures []checks.Failure) {
	for _, c := range failures {
		// These are the problems voter-trouble and server-descriptors, which earlier versions report, too.
		if c.Kind == checks.Changelog || c.Kind == checks.Descriptors && server != "" {
			continue
		}
		text, remedy := c.Explain()
		level := wire.LevelWarning
		if c.Kind == checks.MemoryLimit {
			level = wire.LevelRisk
		}
		f.add(wire.Problem{
			Kind: "check-" + string(c.Kind), Level: level, Text: daemon + " " + text + ".", Remedy: remedy,
			Server: server, Disk: c.Disk,
		})
	}
}
