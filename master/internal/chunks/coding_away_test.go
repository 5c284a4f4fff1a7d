package chunks

// MountsAway is tested with the master's sessions.
func (*fakeHost) MountsAway() []string { return nil }
