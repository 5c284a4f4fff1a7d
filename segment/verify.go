//go:build !varve_nopayload

package segment

// verifyWrites says that the checksums of a write are checked against its bytes.
const verifyWrites = true
