package report

import (
	"fmt"

	"github.com/varvefs/varve/wire"
)

// mirrors reports those of this cluster that are not a current and whole copy of their source.
func (f *findings) mirrors() {
	for i := range f.status.Mirrors {
		m := &f.status.Mirrors[i]
		add := func(kind, command, text, remedy string) {
			f.add(wire.Problem{
				Kind: kind, Level: wire.LevelWarning, Text: fmt.Sprintf("The mirror %s %s.", m.Path, text), Remedy: remedy,
				Command: command + " " + quoted("varve:"+m.Path),
			})
		}
		switch age := f.Format.Duration(m.Age * 1e9); {
		case m.Progress != nil && m.Progress.Moved != "":
			add("mirror-late", "varve mirror set --moved", fmt.Sprintf("follows a directory that was moved to %q at the source", m.Progress.Moved),
				"What is under its old path is not mirrored. Move it back there, or accept the move with the command.")
		case m.Late && m.Age == 0:
			add("mirror-late", "varve mirror sync", "has an unknown age, since the master's clock was set back", "The next snapshot ends this.")
		case m.Late && m.Newest == nil:
			add("mirror-late", "varve mirror status", "has no complete snapshot after "+age, whyLate(m))
		case m.Late:
			add("mirror-late", "varve mirror status", "is late: its newest snapshot is "+age+" old", whyLate(m))
		}
		if m.Newest != nil && len(m.Lost) > 0 {
			add("mirror-lost", "varve mirror status", fmt.Sprintf("lacks files that its source could not read: %d, such as %s",
				m.Newest.Lost, m.Lost[0]), "See 'varve missing' at the source. They arrive once they can be read.")
		}
		if v := m.Verified; v != nil && v.Differences > 0 {
			add("mirror-differs", "varve mirror verify", fmt.Sprintf("differs from its source: the verification of %s has counted %d, "+
				"first %s", f.Format.Time(v.Time), v.Differences, v.First),
				"The command lists the differences. This ends with a verification that finds none.")
		}
		if Unverified(m, f.Now) {
			add("mirror-unverified", "varve mirror verify", "is overdue for its scheduled verification",
				"See the log of 'varve mirror run'. If it takes too long, choose a smaller sample or a longer interval.")
		}
	}
}

// Unverified reports whether two scheduled verifications of a mirror have not come, though it is not late.
func Unverified(m *wire.Mirror, now int64) bool {
	last := m.Since
	if m.Verified != nil {
		last = m.Verified.Time
	}
	return m.VerifyEvery != 0 && m.Newest != nil && !m.Late && (now-last)/1e9 > 2*int64(m.VerifyEvery)+int64(m.Every)
}

func whyLate(m *wire.Mirror) string {
	switch {
	case m.Progress != nil && m.Progress.Failure != "":
		return "The last attempt has failed: " + m.Progress.Failure + "."
	case m.Worker == "":
		return "No host works on it; start one with 'systemctl enable --now varve-mirror'."
	}
	return m.Worker + " works on it. If it does not catch up, check the link and the --limit of each mirror: they take turns."
}

// oldHold is the age in seconds from which the snapshot that a mirror keeps here is worth a warning.
const oldHold = 8 * 24 * 3600

func (f *findings) mirrorHolds(holds []wire.MirrorHold) {
	for _, h := range holds {
		if h.Age >= oldHold {
			f.add(wire.Problem{
				Kind: "mirror-hold", Level: wire.LevelWarning,
				Text: fmt.Sprintf("The mirror %s keeps the snapshot %s of %s, which is %d days old.", h.Credential, h.Oldest,
					h.Path, h.Age/(24*3600)),
				Remedy: "What was removed or overwritten since takes space. See 'varve mirror status' at the other site. " +
					"If that is gone for good, the command lets go; a new mirror then has to copy everything.",
				Command: "varve client revoke " + quoted(h.Credential),
			})
		}
	}
}
