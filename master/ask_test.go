package master

import (
	"encoding/json"
	"testing"

	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// askHere puts a question in this process and decodes the answer.
func askHere[Answer any](t *testing.T, m *Master, what string, args any) (Answer, error) {
	t.Helper()
	var answer Answer
	text, err := json.Marshal(args)
	if err != nil {
		t.Fatal(err)
	}
	text, err = m.Ask(t.Context(), what, text)
	if err == nil {
		err = json.Unmarshal(text, &answer)
	}
	return answer, err
}

// TestAskAnyMaster: a master that does not lead gives the leader's answer, to this process and to tools.
func TestAskAnyMaster(t *testing.T) {
	t.Parallel()
	c := newTrio(t, nil)
	lead := c.leader()
	other := c.other(lead)
	newMount(t, lead).keepAlive().mkfile(1, "f")
	eventually(t, "the leader has seen a second with the mount", func() bool {
		h, err := askHere[wire.History](t, lead, wire.AskHistory, nil)
		return err == nil && last(&h, "mounts") == 1
	})
	for _, m := range []*Master{lead, other} {
		st, err := askHere[wire.Status](t, m, wire.AskStatus, nil)
		if err != nil || len(st.Mounts) != 1 {
			t.Errorf("status of %s: %v, %+v", m.cfg.Name, err, st.Mounts)
		}
		if h, err := askHere[wire.History](t, m, wire.AskHistory, wire.HistoryArgs{Of: "cluster"}); err != nil || last(&h, "mounts") != 1 {
			t.Errorf("history from %s: %v, %+v", m.cfg.Name, err, h)
		}
		var h wire.History
		newTool(t, m).must(wire.AskHistory, wire.HistoryArgs{Of: "cluster"}, &h)
		if last(&h, "mounts") != 1 {
			t.Errorf("a tool got %+v from %s", h, m.cfg.Name)
		}
		if _, err := askHere[wire.Status](t, m, "nonsense", nil); status.CodeOf(err) != status.Unsupported {
			t.Errorf("an unknown question to %s: %v", m.cfg.Name, err)
		}
	}
	// What another master has passed on goes no further.
	if err := newTool(t, other).ask(wire.AskHistory, own{true}, &wire.History{}); status.CodeOf(err) != status.NotLeader {
		t.Errorf("a question that was passed on: %v", err)
	}
}
