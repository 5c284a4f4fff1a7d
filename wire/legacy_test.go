package wire

import (
	"bytes"
	"reflect"
	"testing"
	"time"
)

// TestLegacyForms: a peer of ff58a91 gets the bytes that its own version would send, and those bytes give the fields.
func TestLegacyForms(t *testing.T) {
	note, held, end := Note{Size: 5, Mtime: 6}, Held{Ino: 9, Open: true}, LeaseEnd{Index: 1, Chunk: 2, Version: 3}
	for _, c := range []struct{ current, legacy Message }{
		{&Challenge{Proof: [32]byte{1}, Name: "a"}, &Introduction{Challenge: Challenge{Proof: [32]byte{1}}, Name: "a"}},
		{&Write{Sums: []uint32{7}, Note: &note}, &NotedWrite{Write: Write{Sums: []uint32{7}}, Note: note}},
		{&Write{Chunk: 4}, &Write{Chunk: 4}},
		{&SessionOpen{Held: []Held{held}, Lapsed: time.Second}, &SessionOpen{Held: []Held{held, {Ino: 1000 << 32}}}},
		{
			&Commit{Files: []CommitFile{{Ino: 7}, {Ended: []LeaseEnd{end}, Filled: []PageCount{{1, 20}, {8, 0}}}}},
			&Commit{Files: []CommitFile{{Ino: 7}, {Ended: []LeaseEnd{end, {Index: 1, Version: 20}, {Index: 8}}}}},
		},
	} {
		before := Supported.encode(c.current)
		frame := Legacy.AppendFrame(nil, Header{Kind: c.current.Kind()}, c.current, 0)
		if want := AppendFrame(nil, Header{Kind: c.legacy.Kind()}, c.legacy, 0); !bytes.Equal(frame, want) {
			t.Errorf("%+v:\nhave %x\nwant %x", c.current, frame, want)
		}
		if !bytes.Equal(Supported.encode(c.current), before) {
			t.Errorf("encoding has changed the message to %+v", c.current)
		}
		got := blank(c.current)
		err := Legacy.DecodeBody(c.legacy.Kind(), frame[HeaderSize:], got)
		if err != nil || !reflect.DeepEqual(got, c.current) || c.legacy.Kind().Current() != got.Kind() {
			t.Errorf("%+v became %+v: %v", c.current, got, err)
		}
	}
}

// TestFieldsWithoutLegacyForm: an old peer sees nothing of them.
func TestFieldsWithoutLegacyForm(t *testing.T) {
	by := &Remover{Pid: 1}
	for _, m := range []Message{
		&Remove{By: by}, &Rename{By: by}, &LeaseFail{Refill: true},
		&SessionReply{LocksLost: true}, &PingReply{Lacking: Notes},
	} {
		h := Header{Kind: m.Kind()}
		if got, want := Legacy.AppendFrame(nil, h, m, 0), AppendFrame(nil, h, blank(m), 0); !bytes.Equal(got, want) {
			t.Errorf("%T:\nhave %x\nwant %x", m, got, want)
		}
	}
}

// TestExchanges: an old peer gets what its own version sends.
func TestExchanges(t *testing.T) {
	for roles, want := range map[[2]Role][]Exchange{
		{RoleMount, RoleMaster}:  {{Message: &Knows{Features: 0x3f}}},
		{RoleMount, RoleChunkd}:  {{Message: &KnowsNotes{}, Reveals: Notes}},
		{RoleChunkd, RoleMaster}: {{Message: &Knows{Features: Snapshots}, Notice: true}},
		{RoleVoter, RoleVoter}: {
			{Message: &KnowsNotes{}, Notice: true}, {Message: &Knows{Features: 0x3f}, Notice: true},
		},
	} {
		if got := Supported.Exchanges(roles[0], roles[1]); !reflect.DeepEqual(got, want) {
			t.Errorf("%v: %+v", roles, got)
		}
	}
}

// TestRevealed: a voter of ff58a91 shows all its features, and none that changes a message's form.
func TestRevealed(t *testing.T) {
	got := PeerNames
	for _, m := range []Message{&VoterBeat{}, &Clock{}, &KnowsNotes{}, &Knows{Features: Supported}} {
		got |= Revealed(Header{Kind: m.Kind()}, Legacy.encode(m))
	}
	if got != Legacy {
		t.Errorf("features %b, want %b", got, Legacy)
	}
}

// TestOffer holds the bytes of an offer, and what stands for one in the first frames of the releases.
func TestOffer(t *testing.T) {
	later := Negotiation | 1<<63
	nonce := later.Nonce()
	if string(nonce[16:]) != "\x00\x80\x00\x00\x00\x00\x00\x80FEATURES" || nonce == later.Nonce() {
		t.Errorf("nonce %x", nonce)
	}
	for _, f := range []Features{0, PeerNames, Supported, later} {
		for h, m := range map[Header]Message{
			f.HelloHeader(): &Hello{Nonce: f.Nonce()}, {Kind: KindChallenge}: &Challenge{Nonce: f.Nonce()},
		} {
			frame := f.AppendFrame(nil, h, m, 0)
			h, err := DecodeHeader(frame)
			if got := (Supported | later).Agree(h, frame[HeaderSize:]); got != f || err != nil {
				t.Errorf("%T offers %b, not %b: %v", m, got, f, err)
			}
		}
	}
}
