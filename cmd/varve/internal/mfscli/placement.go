package mfscli

import (
	"cmp"
	"time"

	"github.com/varvefs/varve/wire"
)

// The sections that MooseFS does not have: -SMV, -SRK. No other one includes them, so old scripts do not meet them.

// copying lists what is left to copy, by reason. Masters of earlier versions tell only of repair.
func (v *view) copying() []wire.MoveStatus {
	if len(v.st.Moves) == 0 && v.st.Repair != nil {
		return []wire.MoveStatus{{Reason: wire.MoveRepair, RepairStatus: *v.st.Repair}}
	}
	return append([]wire.MoveStatus{}, v.st.Moves...)
}

func (v *view) moves(*options) ([]table, error) {
	t := table{
		title: "moves", heads: []string{"reason", "chunks left", "bytes left", "per second", "time left", "waits"},
	}
	for _, m := range v.copying() {
		left := cell{plain: "-"}
		if m.Left >= 0 && m.Waits == "" {
			left = cells(int64(m.Left))[0]
			left.shown = (time.Duration(m.Left) * time.Second).String()
		}
		t.add(string(m.Reason), m.Chunks, sizeCell(m.Bytes), sizeCell(m.Rate), left, cmp.Or(m.Waits, "-"))
	}
	return []table{t}, nil
}

func (v *view) movesJSON(_ *options, out jsonObject) error {
	out["moves"] = v.copying()
	return nil
}

func (v *view) racks(*options) ([]table, error) {
	t := table{title: "racks", heads: []string{"ip", "port", "id", "host", "rack"}}
	for i := range v.st.Servers {
		s := &v.st.Servers[i]
		ip, port := addressParts(s.Addr)
		t.add(ip, port, s.ID, cmp.Or(s.Name, s.Host, "-"), cmp.Or(s.Rack, "-"))
	}
	return []table{t}, nil
}

func (v *view) racksJSON(_ *options, out jsonObject) error {
	list := []jsonObject{}
	for i := range v.st.Servers {
		s := &v.st.Servers[i]
		ip, port := addressParts(s.Addr)
		list = append(list, jsonObject{
			"ip": ip, "port": whole(port), "csid": s.ID, "hostname": cmp.Or(s.Name, s.Host), "rack": s.Rack,
		})
	}
	out["racks"] = list
	return nil
}
