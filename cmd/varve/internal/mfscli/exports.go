package mfscli

import (
	"fmt"
	"math"
	"net/netip"
	"strconv"
	"strings"

	"github.com/varvefs/varve/internal/security/auth"
	"github.com/varvefs/varve/internal/security/exports"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// What mfscli shows of exports: -SEX, and the rules in -SMS.

// keyHolders is the line that stands for the cluster key, which is a kind of password.
var keyHolders = exports.Line{
	From: exports.Everywhere, Path: "/", AllDirs: true, Password: exports.Verifier{1}, Admin: true,
	Limits: auth.NoLimits,
}

// exportLines are the exports, or keyHolders if there are none.
func (v *view) exportLines() (lines exports.Table, err error) {
	list, err := v.from.Exports(v.ctx)
	switch {
	case status.CodeOf(err) == status.Unsupported, err == nil && len(list.Exports) == 0:
		return exports.Table{keyHolders}, nil
	case err != nil:
		return nil, err
	}
	for _, e := range list.Exports {
		lines = append(lines, e.Line)
	}
	return lines, nil
}

// lineOf finds the line of a mount.
func lineOf(lines exports.Table, m *wire.MountStatus) *exports.Line {
	for i := range lines {
		if lines[i].Number == m.Export {
			return &lines[i]
		}
	}
	return &keyHolders
}

func ends(r exports.Range) (from, to string) {
	if r == exports.Everywhere {
		return netip.IPv4Unspecified().String(), "255.255.255.255"
	}
	return r.First.String(), r.Last.String()
}

func either(first bool, a, b string) string {
	if first {
		return a
	}
	return b
}

func (v *view) exports(*options) ([]table, error) {
	t := table{
		title: "exports",
		heads: append([]string{"from", "to", "path", "minversion", "alldirs", "password", "ro/rw"}, ruleHeads...),
	}
	lines, err := v.exportLines()
	for _, l := range lines {
		from, to := ends(l.From)
		meta := l.Path == exports.MetaPath
		t.add(append([]any{
			from, to, either(meta, ". (META)", l.Path), "0.0.0", either(meta, "-", either(l.AllDirs, "yes", "no")),
			either(l.Password.Set(), "yes", "no"), either(l.ReadOnly, "ro", "rw"),
		}, ruleFields(&l)...)...)
	}
	return []table{t}, err
}

// ruleFields are those of ruleHeads.
func ruleFields(l *exports.Line) []any {
	has, none := &l.Limits, &auth.NoLimits
	fields := []any{either(l.DynamicIP, "no", "yes")}
	pair := func(on bool, a, b string) { fields = append(fields, either(on, a, "-"), either(on, b, "-")) }
	pair(l.Path != exports.MetaPath, "no", either(l.Admin, "yes", "no"))
	for _, u := range []*auth.User{&l.Root, l.Others} {
		if u == nil || l.Path == exports.MetaPath {
			fields = append(fields, "-", "-")
		} else {
			fields = append(fields, int(u.Uid), int(u.Gid))
		}
	}
	pair(has.MinGoal != none.MinGoal || has.MaxGoal != none.MaxGoal, fmt.Sprint(has.MinGoal), fmt.Sprint(has.MaxGoal))
	pair(has.MinTrash != none.MinTrash || has.MaxTrash != none.MaxTrash,
		shortTime(has.MinTrash), shortTime(has.MaxTrash))
	return append(fields, fmt.Sprintf("%03o", has.Umask), fmt.Sprintf("%08X", uint32(has.Disabled)))
}

// shortTime has one unit and at most one decimal, and begins with ~ if that is not exact.
func shortTime(seconds uint32) string {
	n, unit := float64(seconds), 0
	for _, factor := range []float64{60, 60, 24} {
		if n < factor {
			break
		}
		n, unit = n/factor, unit+1
	}
	text, letter := strconv.FormatFloat(n, 'f', 1, 64), "smhd"[unit:unit+1]
	if math.Abs(n*10-math.Round(n*10)) > 1e-9 {
		return "~" + text + letter
	}
	return strings.TrimSuffix(text, ".0") + letter
}

// rules puts what a mount may do.
func (o jsonObject) rules(path string, readOnly bool, l *exports.Line) {
	has, disabled := &l.Limits, l.Limits.Disabled.Names()
	o["path"], o["access_rw"], o["meta"] = path, !readOnly, l.Path == exports.MetaPath
	o["restricted"], o["ignore_gid"], o["admin"] = !l.DynamicIP, false, l.Admin
	o["map_root_uid"], o["map_root_gid"] = l.Root.Uid, l.Root.Gid
	o["disables"], o["disables_str"] = disabled, strings.Join(disabled, ",")
	o["disables_mask"] = fmt.Sprintf("%08X", uint32(has.Disabled))
	for _, key := range []string{
		"global_umask", "map_user_uid", "map_user_gid", "trash_retention_min", "trash_retention_max",
	} {
		o[key] = nil
	}
	if has.Umask != 0 {
		o["global_umask"] = has.Umask
	}
	if l.Others != nil {
		o["map_user_uid"], o["map_user_gid"] = l.Others.Uid, l.Others.Gid
	}
	if has.MinTrash != auth.NoLimits.MinTrash || has.MaxTrash != auth.NoLimits.MaxTrash {
		o["trash_retention_min"], o["trash_retention_max"] = has.MinTrash, has.MaxTrash
	}
}

func (v *view) exportsJSON(_ *options, out jsonObject) error {
	lines, err := v.exportLines()
	list := []jsonObject{}
	for _, l := range lines {
		o := jsonObject{"minver": "0.0.0", "alldirs": l.AllDirs, "password": l.Password.Set()}
		o["ip_range_from"], o["ip_range_to"] = ends(l.From)
		o.rules(l.Path, l.ReadOnly, &l)
		list = append(list, o)
	}
	out["exports"] = list
	return err
}
