package timeslice

// Burst predicts when a holder will pause. The ranks of a parallel job write the same amount and then wait for each
// other, so the pause that ends one mount's slice only holds up all the others. After a few such slices in a row, the
// next ones end as soon as that amount is written. The zero value predicts nothing.
type Burst struct {
	bytes  int64 // the least that those slices have had
	streak int   // their number
	trust  int   // how many slices may end early before one has to show again that the holder pauses
	wrong  bool  // the last early end was a mistake
}

const (
	burstStreak           = 3
	firstTrust, mostTrust = 16, 256
)

// Complete reports whether a slice in which so many bytes were written should end now. It may have two bursts: the last
// writer before a barrier is the first after it.
func (b *Burst) Complete(written int64) bool {
	return b.trust > 0 && written >= b.bytes && written <= 2*b.bytes
}

// Expects reports whether further writes will make such a slice Complete.
func (b *Burst) Expects(written int64) bool { return b.trust > 0 && written < b.bytes }

// Ended records a slice that was not Complete. paused: it has ended in a pause of its holder.
func (b *Burst) Ended(written int64, paused bool) {
	switch {
	case !paused || written == 0:
		*b = Burst{}
	case 2*written < b.bytes || written > 2*b.bytes:
		*b = Burst{bytes: written, streak: 1}
	default:
		*b = Burst{bytes: min(b.bytes, written), streak: b.streak + 1}
		if b.streak == burstStreak {
			b.trust = firstTrust
		} else if b.streak > burstStreak {
			b.trust = mostTrust
		}
	}
}

// EndedEarly records a slice that was Complete. wrong: the holder came back before the hand-over was over. That happens
// now and then after a barrier, but twice in a row only to one that does not pause.
func (b *Burst) EndedEarly(wrong bool) {
	if b.trust = max(0, b.trust-1); wrong && b.wrong {
		b.trust = 0
	}
	b.wrong = wrong
}
