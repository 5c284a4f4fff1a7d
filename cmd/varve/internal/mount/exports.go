package mount

import (
	"context"
	"encoding/hex"
	"errors"
	"os"
	"slices"
	"strings"

	"github.com/varvefs/varve/cmd/varve/internal/password"
	"github.com/varvefs/varve/conf"
	"github.com/varvefs/varve/fuse"
)

// mooseMaster is where mfsmount(8) looks for the master if nothing says.
const mooseMaster = "mfsmaster:" + conf.ClientPort

// passwordEnv hands the MD5 of the password to the process that serves the mount. That has no terminal, and its
// arguments are for all users to see.
const passwordEnv = "VARVE_EXPORT_MD5"

func passwordOf(opts *fuse.Options) password.Source {
	return password.Source{Text: opts.Password, MD5: opts.PasswordMD5, File: opts.PasswordFile, Ask: opts.AskPassword}
}

// chooseExports notes whether the mount comes in under the exports: it has a password, or it has neither a key nor a
// credential, and knows where to ask.
func (a *arguments) chooseExports(f *conf.File, opts *fuse.Options) error {
	hasPassword := passwordOf(opts).Given()
	if hasPassword && (a.keyFile != "" || opts.Credential != "") {
		return errors.New("a password is for the exports: give it without --key-file, and without a credential")
	}
	if !hasPassword && (a.keyFile != "" || opts.Credential != "" || f.Mount.Credential != "" ||
		!missing(f.Cluster.KeyFile) || besideMissingKey(f.Cluster.KeyFile) != "") {
		return nil
	}
	named := a.masters != nil || !slices.Equal(f.Cluster.Masters, conf.Default().Cluster.Masters)
	if !named && a.moose {
		f.Cluster.Masters = []string{mooseMaster}
	}
	if a.keyless = named || a.moose || hasPassword; a.keyless {
		f.Mount.Credential = ""
	}
	return nil
}

// getPassword sets passwordMD5, if the options give one, and passes it on to the process that serves the mount.
func (a *arguments) getPassword(ctx context.Context, opts *fuse.Options) error {
	source := passwordOf(opts)
	if !source.Given() {
		return nil
	}
	if handed := os.Getenv(passwordEnv); handed != "" {
		source = password.Source{MD5: handed}
	}
	sum, err := source.Get(ctx)
	if err != nil {
		return err
	}
	if a.passwordMD5 = hex.EncodeToString(sum[:]); a.foreground {
		return os.Unsetenv(passwordEnv)
	}
	for i, arg := range os.Args {
		os.Args[i] = withoutSecrets(arg, opts)
	}
	return os.Setenv(passwordEnv, a.passwordMD5)
}

// withoutSecrets hides the password in an argument.
func withoutSecrets(arg string, opts *fuse.Options) string {
	for name, value := range map[string]string{"mfspassword=": opts.Password, "mfsmd5pass=": opts.PasswordMD5} {
		if value != "" {
			hidden := name + "*"
			arg = strings.NewReplacer(
				name+`"`+value+`"`, hidden, name+fuse.EscapeOption(value), hidden, name+value, hidden).Replace(arg)
		}
	}
	return arg
}
