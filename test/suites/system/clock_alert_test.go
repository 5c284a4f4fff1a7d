package system

import (
	"encoding/json"
	"log/slog"
	"path/filepath"
	"testing"
	"time"

	"github.com/varvefs/varve/master/image"
	"github.com/varvefs/varve/master/state"
)

// A master that starts on metadata whose time is a year ahead raises an alert.
func TestClockAlert(t *testing.T) {
	needTool(t, "prometheus")
	c := start(t, releasedArgs...)
	c.down()
	dir := filepath.Join(c.Dir, "master")
	st, meta, _, err := image.Load(dir, slog.Default())
	if err != nil {
		t.Fatal(err)
	}
	st.Apply(&state.Entry{Time: time.Now().AddDate(1, 0, 0).UnixNano(), Op: &state.Nop{}})
	view := st.Freeze()
	defer view.Release()
	if _, err := image.Save(dir, view, meta, 1, nil); err != nil {
		t.Fatal(err)
	}
	c.up()
	var at struct{ HTTP string }
	if err := json.Unmarshal([]byte(readText(t, filepath.Join(c.Dir, "ports.json"))), &at); err != nil {
		t.Fatal(err)
	}
	watch(c, map[string][]string{"master": {at.HTTP}}).fires(c, "VarveClockJumped")
	explained(t, at.HTTP)
}
