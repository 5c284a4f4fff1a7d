package report

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/varvefs/varve/wire"
)

// expiries reports the credentials that expire soon. Those that no mount uses are only worth a note.
func (f *findings) expiries() {
	if f.status.Access == nil {
		return
	}
	var used, unused []wire.CredentialInfo
	for _, k := range f.status.Access.Credentials {
		switch {
		case k.Expiring && k.Mounts > 0:
			used = append(used, k)
		case k.Expiring:
			unused = append(unused, k)
		}
	}
	if len(used) > 0 {
		f.add(f.expiry(used, wire.LevelWarning, "its mounts are locked out then"))
	}
	if len(unused) > 0 {
		f.notes = append(f.notes, f.expiry(unused, wire.LevelNote, "no mount uses it now"))
	}
}

// expiry names the credential that expires first, and counts the others.
func (f *findings) expiry(list []wire.CredentialInfo, level, effect string) wire.Problem {
	k := slices.MinFunc(list, func(a, b wire.CredentialInfo) int { return cmp.Compare(a.Expires, b.Expires) })
	left := max(k.Expires-f.Now, 0) / second * second
	text := fmt.Sprintf("The credential %s expires in %s; %s.", k.Name, f.Format.Duration(left), effect)
	if len(list) > 1 {
		text += fmt.Sprintf(" Others that expire within a week: %d ('varve client list' has them).", len(list)-1)
	}
	return wire.Problem{
		Kind: "credential-expires", Level: level, Text: text,
		Remedy:  "If it is still needed, the command extends it. Its file and its mounts stay as they are.",
		Command: fmt.Sprintf("varve client change %s --expires 90d", quoted(k.Name)),
	}
}

// removedRoots reports the credentials whose directories were removed. A new one of the same name does not count.
func (f *findings) removedRoots() {
	if f.status.Access == nil {
		return
	}
	var names []string
	for _, k := range f.status.Access.Credentials {
		if k.Path == "" && !k.Expired {
			names = append(names, k.Name)
		}
	}
	if len(names) == 0 {
		return
	}
	text := fmt.Sprintf("The directory of the credential %s was removed; no mount can use it.", names[0])
	if len(names) > 1 {
		text += fmt.Sprintf(" Others without a directory: %d ('varve client list' has them).", len(names)-1)
	}
	f.add(wire.Problem{
		Kind: "credential-without-directory", Level: wire.LevelWarning, Text: text,
		Remedy: "Restore the directory from the trash, or give the credential one with 'varve client change NAME --path DIR'. " +
			"If it is no longer needed, the command ends it.",
		Command: "varve client revoke " + quoted(names[0]),
	})
}
