//go:build varve_nopayload

package segment

import "testing"

// verifyWrites is off for "make scale-disk", which would spend most of its time on the checksums of zeros. A program
// that is no test checks them even with this tag.
var verifyWrites = !testing.Testing()
