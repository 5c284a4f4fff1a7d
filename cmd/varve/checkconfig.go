package main

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/varvefs/varve/cmd/varve/internal/changes"
	"github.com/varvefs/varve/cmd/varve/internal/output"
	"github.com/varvefs/varve/cmd/varve/internal/settings"
	"github.com/varvefs/varve/cmd/varve/internal/supervisor"
	"github.com/varvefs/varve/conf"
	"github.com/varvefs/varve/fuse"
	"github.com/varvefs/varve/internal/security/credential"
	"github.com/varvefs/varve/internal/security/keyfile"
)

// roleChecks have, for each role, the steps of its start that read the settings and change nothing.
var roleChecks = map[string]func(*conf.File) error{
	"master": func(f *conf.File) error {
		_, err := setUpMaster(f)
		return cmp.Or(err, supervisor.Check(f))
	},
	"metalogger": func(f *conf.File) error {
		_, err := setUpMetalogger(f)
		return err
	},
	"chunkd": func(f *conf.File) error {
		if err := f.Chunkd.ReadDirsFile(); err != nil {
			return err
		}
		_, err := setUpChunkd(f)
		return err
	},
	"mirror": func(f *conf.File) error {
		_, err := keyfile.Open(f.Cluster.KeyFile)
		return err
	},
	"changes": changes.Check,
	"mount": func(f *conf.File) error {
		o, err := fuse.ParseOptions(f.Mount.Options)
		if name := cmp.Or(o.Credential, f.Mount.Credential); err == nil && name != "" {
			_, err = credential.Read(name)
		}
		return err
	},
}

func checkConfigCommand() *cobra.Command {
	const short = "check the settings, without starting anything"
	roles := slices.Sorted(maps.Keys(roleChecks))
	c := &cobra.Command{
		Use: "check-config [ROLE...]", Short: short, ValidArgs: roles,
		Long: output.Sentence(short) + `Without a role it checks the syntax, names and values of the whole file, on any host. With a role it also checks
what that daemon checks at its start on this host: key, token, its place among the voters, the list of disks. It opens no
disk and no port. The exit status is 0 or 1. The roles are ` + strings.Join(roles, ", ") + ".",
	}
	s := settings.Add(c)
	pid := c.Flags().Int("pid", 0, "take the role, the flags and the environment of this running daemon")
	c.RunE = func(c *cobra.Command, args []string) error {
		if *pid != 0 && (len(args) > 0 || c.Flags().Changed("config")) {
			return errors.New("--pid takes the role and the file from that process; give nothing else")
		}
		load := func() (*conf.File, error) { return s.Load(c) }
		if *pid != 0 {
			daemon, environ, err := settings.CommandOf(root(), *pid)
			if err != nil {
				return fmt.Errorf("--pid: %w; as root, name a process that runs", err)
			}
			role := roleOf(daemon)
			if roleChecks[role] == nil {
				return fmt.Errorf("--pid: process %d is no daemon of Varve; name the role instead", *pid)
			}
			args, load = []string{role}, func() (*conf.File, error) { return settings.LoadAs(daemon, environ, role, "cluster") }
		}
		if _, err := load(); err != nil {
			return err
		}
		var errs []error
		for _, role := range args {
			if roleChecks[role] == nil {
				return fmt.Errorf("%q is no role; choose from %s", role, strings.Join(roles, ", "))
			}
			f, err := load()
			if err == nil {
				err = roleChecks[role](f)
			}
			if err != nil {
				errs = append(errs, errors.New(role+": "+err.Error())) // no Refusal, which has another exit status
			}
		}
		if len(errs) > 0 {
			return errors.Join(errs...)
		}
		_, err := fmt.Fprintln(c.OutOrStdout(), "the settings are valid")
		return err
	}
	return c
}

// roleOf is the first word of a command: "mirror" for 'varve mirror run'.
func roleOf(c *cobra.Command) string {
	_, words, _ := strings.Cut(c.CommandPath(), " ")
	role, _, _ := strings.Cut(words, " ")
	return role
}
