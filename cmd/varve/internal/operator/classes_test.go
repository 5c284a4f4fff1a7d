package operator

import (
	"strings"
	"testing"

	"github.com/varvefs/varve/wire"
)

func TestStatusHasNamedClasses(t *testing.T) {
	st := &wire.Status{Classes: []wire.ClassStatus{{Name: "2", Goal: 2, Can: true, Files: 9, Chunks: 10}}}
	var goals, named strings.Builder
	printStatus(&goals, st)
	st.Classes = append(st.Classes, wire.ClassStatus{Name: "fast", Goal: 3, Files: 4, Chunks: 5, Under: 2, Gone: 1},
		wire.ClassStatus{Name: "safe", Goal: 3, Can: true, Chunks: 1, Survives: &wire.Survives{Hosts: 2, Rack: true}},
		wire.ClassStatus{Name: "3", Goal: 3, Can: true, Chunks: 1, Survives: &wire.Survives{Hosts: 1}})
	printStatus(&named, st)
	const table = `
CLASS  COPIES  MET  FILES  CHUNKS  UNDER GOAL  MISSING  MAY LOSE
2      2       yes  9      10      0           0        being counted
fast   3       NO   4      5       2           1        being counted
safe   3       yes  0      1       0           0        2 hosts or a rack
3      3       yes  0      1       0           0        1 host, no rack
`
	if strings.Contains(goals.String(), "CLASS") || !strings.Contains(named.String(), table) {
		t.Errorf("with goals only:\n%s\nwith a named class:\n%s", &goals, &named)
	}
}
