package clients

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"

	"github.com/spf13/cobra"

	"github.com/varvefs/varve/internal/daemon/durable"
	"github.com/varvefs/varve/internal/security/auth"
	"github.com/varvefs/varve/wire"
)

// standardOutput in the place of a file's name has the credential printed.
const standardOutput = "-"

// outFlags say where a credential's file goes.
type outFlags struct {
	name      string
	overwrite bool
}

func addOutFlags(c *cobra.Command) *outFlags {
	o := &outFlags{}
	c.Flags().StringVar(&o.name, "out", "", "the `file` to write, readable only by you; - for standard output")
	c.Flags().BoolVar(&o.overwrite, "overwrite", false, "replace that file if it exists")
	return o
}

// messages is where the command speaks to its user.
func (o *outFlags) messages(c *cobra.Command) io.Writer {
	if o.name == standardOutput {
		return c.ErrOrStderr()
	}
	return c.OutOrStdout()
}

// enrol has the masters accept a public key.
type enrol func(auth.PublicKey) (*wire.CredentialReply, error)

// write makes a key, enrols it and writes its file. That is opened first: a key that nobody has is of no use.
func (o *outFlags) write(c *cobra.Command, configured []string, enrol enrol) (*wire.CredentialInfo, error) {
	var draft *os.File
	if o.name != standardOutput {
		var err error
		if draft, err = o.draft(); err != nil {
			return nil, err
		}
		defer func() { _, _ = draft.Close(), os.Remove(draft.Name()) }()
	}
	f := &auth.File{Key: auth.NewKey()}
	r, err := enrol(f.Key.Public())
	if err != nil {
		return nil, err
	}
	f.Name, f.Cluster, f.Masters = r.Credential.Name, r.Cluster, mastersFor(configured, r.Masters)
	if f.Pin, err = auth.ParsePublicKey(r.Pin); err != nil {
		return nil, fmt.Errorf("the master's pin: %w", err)
	}
	if draft == nil {
		_, err = io.WriteString(c.OutOrStdout(), f.Text())
	} else {
		err = o.publish(draft, f.Text())
	}
	if err != nil {
		return nil, fmt.Errorf("%s has a key whose file was not written; "+
			"'varve client rotate %[1]s --force --out FILE' makes another: %w", f.Name, err)
	}
	if onlyHere(f.Masters[0]) {
		fmt.Fprintf(c.ErrOrStderr(), "varve: other hosts do not reach the master at %s; "+
			"for them, change the line 'masters' of the file\n", f.Masters[0])
	}
	return &r.Credential, nil
}

// draft makes an empty file of mode 0600 beside the one that is to be written.
func (o *outFlags) draft() (*os.File, error) {
	switch st, err := os.Lstat(o.name); {
	case errors.Is(err, fs.ErrNotExist):
	case err != nil:
		return nil, err
	case !st.Mode().IsRegular():
		return nil, fmt.Errorf("%s exists and is no regular file; --out - prints the credential", o.name)
	case !o.overwrite:
		return nil, fmt.Errorf("%s exists already; --overwrite replaces it", o.name)
	}
	f, err := os.CreateTemp(filepath.Dir(o.name), ".credential-*")
	if e, ok := errors.AsType[*fs.PathError](err); ok {
		e.Op, e.Path = "write", o.name
	}
	return f, err
}

// publish gives a draft its text and its name, durably and in one step: a mount may be reading the file.
func (o *outFlags) publish(draft *os.File, text string) error {
	_, err := draft.WriteString(text)
	if err = errors.Join(err, draft.Sync()); err != nil {
		return err
	}
	if !o.overwrite {
		// The name is taken first, since not every file system can link, or rename without replacing.
		f, err := os.OpenFile(o.name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
		if err != nil {
			return err
		}
		_ = f.Close()
	}
	return durable.Rename(draft.Name(), o.name)
}

// mastersFor lists the masters for a client: the configured ones, which may be names or a virtual address, and those
// that the leader knows. Addresses that lead to this host from itself count only if there are no others.
func mastersFor(configured, known []string) []string {
	var all []string
	for _, addr := range slices.Concat(configured, known) {
		if !slices.Contains(all, addr) {
			all = append(all, addr)
		}
	}
	if remote := slices.DeleteFunc(slices.Clone(all), onlyHere); len(remote) > 0 {
		return remote
	}
	return all
}

func onlyHere(addr string) bool {
	host, _, _ := net.SplitHostPort(addr)
	ip := net.ParseIP(host)
	return host == "localhost" || ip.IsLoopback() || ip.IsUnspecified()
}
