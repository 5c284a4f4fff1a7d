package account

import (
	"testing"
	"time"
)

// TestCacheDoesNotWait: while the directory server hangs, a name is not known yet; then it is.
func TestCacheDoesNotWait(t *testing.T) {
	answer := make(chan struct{})
	c := NewCache(func() *Database {
		d := Users()
		d.byID = func(id string) (Entry, error) {
			<-answer
			return Entry{Name: "user" + id}, nil
		}
		return d
	})
	if a, b := c.Name(7), c.Name(8); a+b != "" {
		t.Fatalf("%q, %q", a, b)
	}
	close(answer)
	for end := time.Now().Add(time.Minute); c.Name(7) != "user7" || c.Name(8) != "user8"; time.Sleep(time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("%q, %q", c.Name(7), c.Name(8))
		}
	}
}
