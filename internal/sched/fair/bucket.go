package fair

import "time"

// Burst is for how long a Bucket saves up what is not used.
const Burst = 250 * time.Millisecond

// Bucket is a token bucket that can be overdrawn, so that requests of any size are served in the order of their coming.
// The zero Bucket has no limit.
type Bucket struct {
	Rate uint64 // tokens a second

	paid time.Duration // when all that was taken will have been earned, plus Burst
}

// Take takes tokens, and returns how long it is until they have been earned.
func (b *Bucket) Take(n uint64, now time.Duration) time.Duration {
	if b.Rate > 0 {
		b.paid = max(b.paid, now) + timeFor(n, b.Rate)
	}
	return b.Debt(now)
}

// Debt is how long it is until all that was taken has been earned.
func (b *Bucket) Debt(now time.Duration) time.Duration { return max(0, b.paid-Burst-now) }

// Overdraw is Take for tokens that were used without waiting. It does not raise the Debt above most.
func (b *Bucket) Overdraw(n uint64, most, now time.Duration) {
	before := b.paid
	b.Take(n, now)
	b.paid = max(before, min(b.paid, now+Burst+most))
}

// timeFor is how long n tokens take at a rate, a day at most.
func timeFor(n, rate uint64) time.Duration {
	return time.Duration(min(float64(n)/float64(rate), 24*3600) * float64(time.Second))
}
