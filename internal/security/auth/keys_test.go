package auth

import (
	"fmt"
	"strings"
	"testing"
)

// TestServerKey: the pin is in the credential files of users, so that its derivation must never change.
func TestServerKey(t *testing.T) {
	const seed = "16a0a8aa72b49320128a5bfe4e3a2e62187790132ad3222a820a94efb1938c5e" // by openssl kdf HKDF
	if got := fmt.Sprintf("%x", ServerKey([]byte("0123456789abcdef0123456789abcdef")).Seed()); got != seed {
		t.Errorf("the key is %s", got)
	}
}

func TestKeysAsText(t *testing.T) {
	k := NewKey()
	if k == NewKey() {
		t.Fatal("two new keys are equal")
	}
	if back := KeyFromSeed(k.Seed()); back != k {
		t.Errorf("the private key comes back as %v", back)
	}
	if back, err := ParsePublicKey(k.Public().String()); back != k.Public() || err != nil {
		t.Errorf("the public key comes back as %v, %v", back, err)
	}
	if text := fmt.Sprintf("%v %+v", k, &k); strings.Count(text, "private key of "+k.Public().String()) != 2 {
		t.Errorf("it prints as %s", text)
	}
	good := k.Public().String()
	for _, bad := range []string{"", good[2:], good + "00", "x" + good[1:]} {
		if _, err := ParsePublicKey(bad); err == nil {
			t.Errorf("%q is taken", bad)
		}
	}
}
