package report

import (
	"fmt"
	"math"

	"github.com/varvefs/varve/wire"
)

// maxSkew is the difference from the leader's clock at which another host's clock is reported. Nothing in Varve fails
// with it, but programs compare the times of files with that clock.
const maxSkew = 5 * second

// clocks names the hosts whose clocks differ from the leader's.
func (f *findings) clocks() {
	f.clockStep()
	for _, p := range f.Leader.Peers {
		if p.Connected {
			f.clock("chunkserver "+onHost(p.Addr, p.Name), p.ClockAhead)
		}
	}
	for i := range f.Leader.Mounts {
		if m := &f.Leader.Mounts[i]; m.State == "connected" {
			f.clock(fmt.Sprintf("%s, which has the mount %s,", m.Host, m.Mount), m.ClockAhead)
		}
	}
	for i := range f.Quorum.Voters {
		if v := &f.Quorum.Voters[i]; v.Heard && v.Age < downAfter {
			f.clock(fmt.Sprintf("voter %d (%s)", v.ID, v.Raft), v.ClockAhead)
		}
	}
}

func (f *findings) clock(host string, ahead int64) {
	skew, direction := uint64(ahead), "ahead of"
	if ahead < 0 {
		skew, direction = -skew, "behind"
	}
	if skew = (skew + second/2) / second * second; skew < maxSkew {
		return
	}
	f.add(wire.Problem{
		Kind: "clock", Level: wire.LevelWarning,
		Text: fmt.Sprintf("The clock of %s is %s %s that of the leading master. Set whichever is wrong: "+
			"timedatectl set-ntp true.", host, f.Format.Duration(int64(min(skew, math.MaxInt64))), direction),
		Remedy: "Programs that compare the times of files with that host's clock go wrong, make for example. Run " +
			"timedatectl set-ntp true on the host whose clock is wrong.",
	})
}

// clockStep reports a step of the leader's own clock until it is confirmed or undone.
func (f *findings) clockStep() {
	step := f.Leader.ClockStep / second * second
	if step == 0 {
		return
	}
	text := fmt.Sprintf("The clock of the leading master has jumped back by %s.", f.Format.Duration(-step))
	if step > 0 {
		text = fmt.Sprintf("The clock of the leading master has jumped ahead by %s, or the cluster was off for so long. "+
			"Credentials and archiving do not count that time yet, and the trash never will.", f.Format.Duration(step))
	}
	p := wire.Problem{
		Kind: "clock-step", Level: wire.LevelWarning, Text: text,
		Remedy: "Check the date on its host, and run timedatectl set-ntp true there if it is wrong. If it is right, this " +
			"passes after a minute where most voters have the same time, and within an hour for a single master.",
	}
	if f.Leader.Downtime {
		p.Level = wire.LevelNote
		f.notes = append(f.notes, p)
		return
	}
	f.add(p)
}
