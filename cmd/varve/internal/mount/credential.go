package mount

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"
	"github.com/varvefs/varve/cmd/varve/internal/settings"
	"github.com/varvefs/varve/conf"
	"github.com/varvefs/varve/fuse"
	"github.com/varvefs/varve/internal/security/credential"
)

// defaultCredential is the name of the file that a host without the cluster key mounts with, in that key's directory.
const defaultCredential = "client.credential"

// configuration loads the settings. Those of a running 'varve up' do not count for a mount that names a credential.
func (a *arguments) configuration(c *cobra.Command, s *settings.Flags, opts *fuse.Options) (*conf.File, error) {
	if opts.Credential != "" || c.Flags().Changed("credential") {
		return s.Load(c)
	}
	master := ""
	if len(a.masters) > 0 {
		master = a.masters[0]
	}
	return s.LoadTool(c, master)
}

// chooseCredential sets mount.credential to the file that the mount comes with, if any, and the masters to those of the
// file unless the source names some.
func (a *arguments) chooseCredential(f *conf.File, opts *fuse.Options) error {
	name := opts.Credential
	switch {
	case a.keyFile != "" && name != "":
		return errors.New("give either --key-file or a credential")
	case a.keyFile == "":
		name = cmp.Or(name, f.Mount.Credential, besideMissingKey(f.Cluster.KeyFile))
	}
	if f.Mount.Credential = name; name == "" {
		return nil
	}
	file, err := credential.Read(name)
	if err != nil {
		return err
	}
	if text := credential.Warning(name); text != "" && !a.foreground { // else the client logs it
		fmt.Fprintln(os.Stderr, "varve: warning:", text)
	}
	if a.masters == nil || a.source == "none" {
		f.Cluster.Masters = file.Masters
	}
	return nil
}

// besideMissingKey is the default credential, if that is there and the cluster key is not.
func besideMissingKey(keyFile string) string {
	name := filepath.Join(filepath.Dir(keyFile), defaultCredential)
	if !missing(keyFile) || missing(name) {
		return ""
	}
	return name
}

func missing(name string) bool {
	_, err := os.Stat(name)
	return errors.Is(err, fs.ErrNotExist)
}
