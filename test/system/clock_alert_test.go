package system

import (
	"encoding/json"
	"path/filepath"
	"testing"
)

// The stored cluster of a release has been off since it was made, which its master cannot tell from a wrong clock.
func TestClockAlert(t *testing.T) {
	needTool(t, "prometheus")
	c := openReleased(t, filepath.Join(releasedDir, "ff58a91"))
	var at struct{ HTTP string }
	if err := json.Unmarshal([]byte(readText(t, filepath.Join(c.dir, "ports.json"))), &at); err != nil {
		t.Fatal(err)
	}
	watch(t, map[string][]string{"master": {at.HTTP}}).fires(c, "VarveClockJumped")
	explained(t, at.HTTP)
}
