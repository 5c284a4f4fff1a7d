package digest

import (
	"testing"
	"time"

	"github.com/varvefs/varve/wire"
)

const begin = "\x2c\x01"

func apply(h *History, tree uint64, entries ...string) *History {
	for _, e := range entries {
		h.Add(h.Last().Index+1, 1, []byte(e), tree)
	}
	return h
}

// Images store the chain, and releases compare it.
func TestChainIsStable(t *testing.T) {
	if got := apply(new(History), 0, "old", begin, "a", "").Last().Entries; got != 0xf6d71b2955f34d68 {
		t.Errorf("the chain is %#x", got)
	}
}

func TestVerdicts(t *testing.T) {
	voter := func(tree uint64, entry string) wire.VoterDigest {
		return apply(new(History), tree, "old", begin, entry, begin).Last()
	}
	var upgraded History
	upgraded.Reset(wire.VoterDigest{Index: 1})
	for what, c := range map[string]struct {
		master, logger wire.VoterDigest
		differs        bool
		margin         int
	}{
		"all agree":           {voter(7, "a"), voter(0, "a"), false, 2},
		"older releases":      {margin: 1},
		"from an old image":   {apply(&upgraded, 7, begin, "a", begin).Last(), voter(0, "a"), false, 2},
		"the other is wrong":  {voter(8, "b"), voter(0, "a"), true, 1},
		"this one is wrong":   {voter(8, "b"), voter(0, "b"), true, -1},
		"no third voter":      {voter(7, "b"), wire.VoterDigest{}, true, 0},
		"the trees differ":    {voter(8, "a"), voter(0, "a"), true, 0},
		"it missed the begin": {wire.VoterDigest{Index: 4, Tree: 7}, voter(0, "a"), true, 1},
	} {
		own := []string{"old", begin, "a", begin, "more"}
		for done := range len(own) + 1 { // this voter is behind, level or ahead
			h, now := apply(new(History), 7, own[:done]...), time.Now()
			h.Hear(2, c.master, now)
			h.Hear(2, wire.VoterDigest{Index: 99}, now)
			h.Hear(3, c.logger, now)
			apply(h, 7, own[done:]...)
			if h.Differs(2) != c.differs || h.Margin(now) != c.margin || h.Margin(now.Add(verdictLife)) != 1 {
				t.Errorf("%s, heard at entry %d: differs %t, margin %d", what, done, h.Differs(2), h.Margin(now))
			}
		}
	}
}

func TestOldDigestsGo(t *testing.T) {
	h := apply(new(History), 0, begin)
	middle := apply(h, 0, make([]string, 2*kept)...).Last()
	apply(h, 0, make([]string, kept-1)...)
	if h.Contradicts(1, 5) || h.Contradicts(middle.Index, middle.Entries) || !h.Contradicts(middle.Index, 5) {
		t.Errorf("it remembers the entries from %d on", h.recent[0].Index)
	}
}
