package chunkd

import (
	"strings"
	"testing"
)

func TestCheckHost(t *testing.T) {
	for name, good := range map[string]bool{
		"": true, " Big Box ": true, "store-1.example.org.": true, "[2001:db8::1]": true, "küche_2/a": true,
		`a"b`: false, "a,b": false, "a\x1b[0m": false, "\xff": false, strings.Repeat("a", maxHost+1): false,
	} {
		if err := checkHost(name); (err == nil) != good {
			t.Errorf("%q: %v", name, err)
		}
	}
}
