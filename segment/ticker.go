package segment

import "time"

// alignedTicker ticks together with all others of its period, so that the dozens of stores in a process wake it once.
func alignedTicker(period time.Duration) *time.Ticker {
	t := time.NewTicker(period)
	time.AfterFunc(time.Until(time.Now().Truncate(period).Add(period)), func() { t.Reset(period) })
	return t
}
