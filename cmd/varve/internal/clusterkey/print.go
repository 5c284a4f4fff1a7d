package clusterkey

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/varvefs/varve/cmd/varve/internal/output"
	"github.com/varvefs/varve/internal/security/keyfile"
	"github.com/varvefs/varve/wire"
)

// mostListed bounds the missing peers that a change lists at a time.
const mostListed = 20

var steps = []wire.KeyStep{wire.KeyInstall, wire.KeyUse, wire.KeyRemove, wire.KeySettled}

// number counts the steps from 1.
func number(step wire.KeyStep) int { return slices.Index(steps, step) + 1 }

// blocks reports whether a step waits for a peer. One that is away gets in until the old key is removed.
func blocks(step wire.KeyStep, need wire.KeyNeed) bool {
	return need != "" && (need != wire.NeedsStart || step == wire.KeyUse)
}

// Summary says in one line how far a change is.
func Summary(s *wire.KeyStatus) string {
	return fmt.Sprintf("being changed from %s to %s: step %d of 3, %s, confirmed by %d of %d",
		s.Old.Fingerprint(), s.New.Fingerprint(), number(s.Step), s.Step, s.Confirmed, s.Confirmed+s.Missing)
}

// instructions say what a step is, and what the operator has to do in it.
func instructions(s *wire.KeyStatus, files keyFiles) string {
	head := fmt.Sprintf("Step %d of 3, %s: ", number(s.Step), s.Step)
	switch s.Step {
	case wire.KeyInstall:
		return head + fmt.Sprintf("the new key %s is accepted beside %s.\n"+
			"  Copy it to every host that has the cluster key, with its mode and group: scp -p %s HOST:%[3]s",
			s.New.Fingerprint(), s.Old.Fingerprint(), files.second())
	case wire.KeyUse:
		head += fmt.Sprintf("%s signs, and %s is still accepted.", s.New.Fingerprint(), s.Old.Fingerprint())
		if s.Leaked {
			head += fmt.Sprintf("\n  Set this line in the file of every credential, mounted or not: pin = %s", s.New)
		}
		return head
	}
	return head + fmt.Sprintf("%s opens nothing any more.\n  On every host that has it: mv %s %s",
		s.Old.Fingerprint(), files.second(), files)
}

// progress says who is missing at a step, and what to do.
func progress(s *wire.KeyStatus) []string {
	lines := []string{fmt.Sprintf("confirmed by %d of %d%s", s.Confirmed, s.Confirmed+s.Missing, confirmedBy(s))}
	// Those that only need time are named if nobody else holds the step up: thousands may wait for one server.
	var missing, following []string
	for _, p := range s.Peers {
		line := fmt.Sprintf("%s %s: %s", p.Role, output.Printable(p.Name), advice(s, &p))
		if p.Needs == wire.NeedsTime {
			following = append(following, line)
		} else if p.Needs != "" {
			missing = append(missing, line)
		}
	}
	holdsUp := func(p wire.KeyPeer) bool { return p.Needs != wire.NeedsTime && blocks(s.Step, p.Needs) }
	if !slices.ContainsFunc(s.Peers, holdsUp) {
		missing = append(missing, following...)
	}
	lines = append(lines, missing[:min(len(missing), mostListed)]...)
	if more := len(missing) - mostListed; more > 0 {
		lines = append(lines, fmt.Sprintf("and %d more, which 'varve key' lists", more))
	}
	return lines
}

// confirmedBy counts the peers that have confirmed by their roles.
func confirmedBy(s *wire.KeyStatus) string {
	var parts []string
	for _, role := range []string{"master", "metalogger", "chunkserver", "mount"} {
		n := 0
		for _, p := range s.Peers {
			if p.Role == role && p.Needs == "" {
				n++
			}
		}
		if n == 1 {
			parts = append(parts, "1 "+role)
		} else if n > 1 {
			parts = append(parts, fmt.Sprintf("%d %ss", n, role))
		}
	}
	if len(parts) == 0 {
		return ""
	}
	return ": " + strings.Join(parts, ", ")
}

// advice says what to do about a peer.
func advice(s *wire.KeyStatus, p *wire.KeyPeer) string {
	file := output.Printable(p.File)
	second := file + keyfile.NewSuffix
	text := string(p.Needs)
	switch p.Needs {
	case "":
		text = "confirmed"
	case wire.NeedsTime:
		text = "follows by itself"
	case wire.NeedsStart:
		text = "away; it needs the new key before it gets in again"
		if s.Step == wire.KeyInstall {
			text = "away; it gets in with either key until step 3"
		} else if s.Step == wire.KeyUse {
			text = "away; start it, or leave it behind with --force"
		}
	case wire.NeedsUpgrade:
		text = "of an earlier version, which has only one key; upgrade it"
	case wire.NeedsCopy:
		text = "copy the new key to " + second
	case wire.NeedsMove:
		text = "mv " + second + " " + file
	case wire.NeedsDelete:
		text = "rm " + second
	case wire.NeedsPin:
		text = "set the line 'pin' of " + file
	case wire.NeedsRestart:
		text = "it reads no file; start it again with the new key or pin, or leave it behind with --force"
	}
	if p.Trouble != "" {
		text += " (" + output.Printable(p.Trouble) + ")"
	}
	return text
}

// show prints 'varve key'. While no change is under way it lists only what is left to do of the last one.
func show(out io.Writer, s *wire.KeyStatus) error {
	peers, state := s.Peers, ""
	if s.Step == wire.KeySettled {
		peers = slices.DeleteFunc(slices.Clone(peers), func(p wire.KeyPeer) bool {
			return p.Trouble == "" && (!blocks(s.Step, p.Needs) || p.Needs == wire.NeedsTime)
		})
	} else {
		state = Summary(s) + "; 'varve key change' goes on"
	}
	fmt.Fprintf(out, "key  %s\npin  %s\n", cmp.Or(state, s.Pin.Fingerprint()), s.Pin)
	if len(peers) == 0 {
		return nil
	}
	w := output.Table(out)
	fmt.Fprintln(w, "\nPEER\tNAME\tSTATE")
	for _, p := range peers {
		fmt.Fprintf(w, "%s\t%s\t%s\n", p.Role, output.Printable(p.Name), advice(s, &p))
	}
	return w.Flush()
}
