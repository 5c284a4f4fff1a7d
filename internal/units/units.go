// Package units writes quantities for people, in the same way in the master's sentences and in the tools.
package units

import "fmt"

// Bytes rounds a number of bytes, as in "1.5 GiB".
func Bytes(n uint64) string {
	const prefixes = "KMGTPE"
	if n < 1024 {
		return fmt.Sprintf("%d B", n)
	}
	v, i := float64(n)/1024, 0
	for v >= 1024 && i < len(prefixes)-1 {
		v, i = v/1024, i+1
	}
	return fmt.Sprintf("%.1f %ciB", v, prefixes[i])
}
