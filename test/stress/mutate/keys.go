package main

var (
	keyLinks = [][]string{quick("./link", "OpenConnections|ProofIsFor|FollowsTheChain")}
	keyRings = [][]string{quick("./internal/security/auth", "Keyring")}
)

// keyMutations break what keeps a retired cluster key out.
var keyMutations = []aimed{
	{mutation{"rekey-open", "a connection outlives the only key that its peer has proved", "link/conn.go",
		"err := c.checkKeys(); err != nil", "err := c.checkKeys(); false"}, keyLinks},
	{mutation{"rekey-relayed", "the proof of a key is good on every connection", "link/rekey.go",
		"[]byte{side}, k.binding)", "[]byte{side})"}, keyLinks},
	{mutation{"rekey-unsigned", "a credential follows a chain that its pin has not signed",
		"internal/security/auth/certificate.go", "!ok || !slices.ContainsFunc(trusted, signs)",
		"!ok && !slices.ContainsFunc(trusted, signs)"}, keyLinks},
	{mutation{"rekey-leaked", "a credential takes the new pin from the leaked key", "internal/security/auth/keyring.go",
		" && !k.Choice.Leaked", ""}, keyRings},
}
