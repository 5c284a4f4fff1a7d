package clients

import (
	"cmp"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/varvefs/varve/cmd/varve/internal/output"
	"github.com/varvefs/varve/wire"
)

// printRule prints a credential in one line.
func printRule(out io.Writer, k *wire.CredentialInfo) {
	fmt.Fprintf(out, "%s: %s, %s, from %s, expires %s\n",
		k.Name, directory(k), rights(k), networks(k), expiry(k))
}

func printList(out io.Writer, list *wire.CredentialList) error {
	w := output.Table(out)
	if len(list.Credentials) == 0 {
		fmt.Fprintln(w, "there are no credentials; 'varve client add' makes one")
	} else {
		fmt.Fprintln(w, "NAME\tDIRECTORY\tRIGHTS\tFROM\tEXPIRES\tMOUNTS")
	}
	for i := range list.Credentials {
		k := &list.Credentials[i]
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\t%d", k.Name, directory(k), rights(k), networks(k),
			expiry(k), k.Mounts)
		if k.OldKey != "" {
			fmt.Fprintf(w, " (two keys; %d with the old one)", len(k.OldKeyUsers))
		}
		fmt.Fprintln(w)
	}
	if err := w.Flush(); err != nil {
		return err
	}
	return PrintLockedOut(out, list)
}

// PrintLockedOut prints the revoked keys and the refused mounts of a list, if there are any.
func PrintLockedOut(out io.Writer, list *wire.CredentialList) error {
	w := output.Table(out)
	if len(list.Revoked) > 0 {
		fmt.Fprintln(w, "\nREVOKED\tWHEN\tWHAT")
	}
	for _, r := range list.Revoked {
		what := "the credential"
		if r.Rotated {
			what = "a key that was replaced"
		}
		fmt.Fprintf(w, "%s\t%s\t%s\n", r.Name, stamp(r.Time), what)
	}
	if len(list.Refusals) > 0 {
		fmt.Fprintln(w, "\nREFUSED\tLAST\tADDRESS\tTIMES\tREASON")
	}
	for _, r := range list.Refusals {
		fmt.Fprintf(w, "%s\t%s\t%s\t%d\t%s\n", cmp.Or(r.Name, "-"), stamp(r.Time), r.IP, r.Count,
			output.Printable(r.Reason))
	}
	return w.Flush()
}

// rights are those of a credential, and its limits.
func rights(k *wire.CredentialInfo) string {
	words := append(k.Rights(), k.Limits.Words()...)
	if k.Limits != nil && k.Limits.Unenforced != "" {
		words = append(words, "not enforced by the old chunkserver "+output.Printable(k.Limits.Unenforced))
	}
	return strings.Join(words, ", ")
}

func directory(k *wire.CredentialInfo) string { return output.Printable(cmp.Or(k.Path, "(removed)")) }

func networks(k *wire.CredentialInfo) string { return cmp.Or(strings.Join(k.From, " "), "anywhere") }

func expiry(k *wire.CredentialInfo) string {
	switch {
	case k.Expires == 0:
		return "never"
	case k.Expired:
		return stamp(k.Expires) + " (expired)"
	}
	return stamp(k.Expires)
}

func stamp(instant int64) string { return time.Unix(0, instant).Format(time.DateTime) }
