package class

import "testing"

func TestJoin(t *testing.T) {
	for _, c := range [][3]string{
		{"2", "3", "3"},
		{"2", "ec(4,2)", "ec(4,2)"},
		{"3", "ec(4,2)", "3"},
		{"ec(8,3)", "ec(4,2)", "ec(8,3)"},

		{"2 apart=rack", "3", "3 apart=rack (in 2)"},
		{"2 apart=rack", "3 apart=rack", "3 apart=rack"},
		{"2 apart=rack mode=strict", "ec(4,2)", "ec(4,2) apart=rack"},
		{"3 apart=rack", "ec(8,3)", "4 apart=rack (in 3)"},
		{"3 apart=rack", "ec(8,3) apart=rack", "4 apart=rack (in 3)"},
		{"ec(4,2) apart=rack", "4", "4 apart=rack (in 2)"},
		{"ec(4,2) apart=rack", "ec(2,3)", "ec(2,3) apart=rack"},
		{"2 apart=rack", "2 apart=east,west", "~west,~east apart=rack"},
		{"2 apart=A,B", "ec(4,2) apart=rack", "~B,~A,* apart=rack (in 2)"},

		{"2ssd", "3", "2ssd,*"},
		{"east,west", "3", "east,west,*"},
		{"ssd", "ssd,*", "ssd,*"},
		{"2ssd", "3hdd", "3hdd,2ssd"},
		{"2ssd", "3ssd&new", "3ssd&new"},
		{"2ssd&new", "3ssd", "3ssd,2ssd&new"},
		{"2ssd", "9hdd", "5hdd,2ssd,2hdd"},
		{"2ssd", "ec(4,2)", "2ssd,*"},
		{"2hdd", "ec(4,2):hdd", "ec(4,2):hdd"},
		{"ec(4,2):*,hdd", "ec(8,3)", "ec(8,3):*,hdd"},
		{"ec(4,2):ssd", "ec(8,3):hdd", "4hdd,3ssd"},

		{"2ssd mode=strict", "1", "2ssd mode=strict"},
		{"2ssd mode=strict", "3ssd mode=strict", "3ssd mode=strict"},
		{"2ssd mode=strict", "3hdd mode=strict", "3hdd,2ssd mode=strict"},
		{"2ssd mode=strict", "3", "3ssd"},
		{"3nvme mode=strict", "2", "3nvme"},
		{"2ssd mode=strict", "2 apart=rack mode=strict", "2ssd apart=rack"},
		{"2ssd", "3ssd mode=loose", "3ssd"},
	} {
		a, b := Under(MustParse(c[0])), Under(MustParse(c[1]))
		for _, got := range []Class{Join(a, b), Join(b, a)} {
			if got.Rule().String() != c[2] || got.Copies() != got.Rule().Copies() {
				t.Errorf("%s with %s is %v, %d copies; want %s", c[0], c[1], got.Rule(), got.Copies(), c[2])
			}
		}
		if a.Rule().String() != MustParse(c[0]).format() || a.Rule().format() != a.Rule().String() {
			t.Errorf("%s has changed", c[0])
		}
	}
	if got := Join(Of(3), Under(MustParse("2 apart=rack"))); got.Rule().Spread(3) != 2 || Join(Of(2), Of(3)) != Of(3) {
		t.Errorf("with a goal the rule is %v", got.Rule())
	}
}
