package class

import "testing"

func TestCodes(t *testing.T) {
	for typed, want := range map[string]struct{ text, moose, data, parity string }{
		" EC ( 4 , 2 )\r\n":        {"ec(4,2)", "@4+2", "1", "1"},
		"$ec(3,2)":                 {"ec(3,2)", "@3+2", "1", "1"},
		"EC8+1":                    {"ec(8,1)", "@8+1", "1", "1"},
		"=2":                       {"ec(8,2)", "@8+2", "1", "1"},
		"@4+1,*":                   {"ec(4,1)", "@4+1", "1", "1"},
		"@4+1,A,B:STRICT":          {"ec(4,1):A,B mode=strict", "@4+1,A,B:STRICT", "A mode=strict", "B mode=strict"},
		"@4+1:S":                   {"ec(4,1) mode=strict", "@4+1:STRICT", "1 mode=strict", "1 mode=strict"},
		"@4+1,S":                   {"ec(4,1):(S)", "@4+1,S", "S", "S"},
		"ec(4,2) hdd":              {"ec(4,2):hdd", "@4+2,{hdd}", "hdd", "hdd"},
		"ec(16,4):*,hdd/rack":      {"ec(16,4):*,hdd apart=rack", "@16+4,*,{hdd}/[RACK]", "1 apart=rack", "hdd apart=rack"},
		"ec(4,2):hdd|A apart=rack": {"ec(4,2):hdd|A apart=rack", "@4+2,{hdd}|A/[RACK]", "hdd|A apart=rack", "hdd|A apart=rack"},
	} {
		r, err := Parse(typed)
		if err != nil {
			t.Errorf("%q: %v", typed, err)
			continue
		}
		got := want
		got.text, got.moose, got.data, got.parity = r.String(), r.MooseFS(), r.Part(false).String(), r.Part(true).String()
		if got != want || r.Copies() != int(r.Code().M)+1 {
			t.Errorf("%q: %+v with %d copies, want %+v", typed, got, r.Copies(), want)
		}
		back, err := ParseMooseFS(want.moose)
		if err != nil || back.String() != want.text || MustParse(want.text).String() != want.text {
			t.Errorf("%q is read back as %v (%v)", typed, back, err)
		}
	}
	plain := MustParse("ec(4,2)")
	if plain.OrMode(Strict).Part(true).Mode() != Strict || plain.Part(true).Mode() != Standard {
		t.Error("the mode of a class does not reach the parts, or changes the rule itself")
	}
}

// A stripe that waits to become copies lies as far apart as they are to.
func TestPartsUnderARuleForCopies(t *testing.T) {
	if part := MustParse("2ssd apart=rack").Part(true); part.Apart() != ApartRack || part.Labelled() || part.Copies() != 1 {
		t.Errorf("%v", part)
	}
	if part := MustParse("2ssd").Part(false); part != nil {
		t.Errorf("%v", part)
	}
}
