// Package settings gives a command its configuration (defaults, file, environment, flags, or that of a running 'varve
// up'), the cluster key, the token of the web page, and a connection to the masters that it names.
package settings

import (
	"cmp"
	"fmt"
	"os"
	"strings"
	"sync"

	"github.com/spf13/cobra"
	"github.com/varvefs/varve/conf"
)

// Flags are the sections of the configuration that a command shows as flags.
type Flags struct {
	file  string // --config
	flags *conf.File
	parts []string
}

// defaults are parsed once: every start of the program calls Add for each of its commands. Copies may share their lists,
// which setting a flag replaces.
var defaults = sync.OnceValue(conf.Default)

// Add gives a command the flags of the sections, and --config.
func Add(c *cobra.Command, parts ...string) *Flags {
	flags := *defaults()
	s := &Flags{flags: &flags, parts: parts}
	c.Flags().StringVar(&s.file, "config", "", "configuration file (default "+conf.SystemFile+" where it exists)")
	for _, part := range parts {
		for _, set := range s.flags.Settings(part) {
			c.Flags().Var(settingFlag{set}, set.Key, set.Help+" ("+set.Env()+")")
		}
	}
	return s
}

// Load gives the configuration: defaults, file, environment, flags.
func (s *Flags) Load(c *cobra.Command) (*conf.File, error) { return s.load(c, os.Environ()) }

// CommandOf parses the command line of another process as one of root's commands, and returns its environment, too.
func CommandOf(root *cobra.Command, pid int) (*cobra.Command, []string, error) {
	words := func(file string) ([]string, error) {
		b, err := os.ReadFile(fmt.Sprintf("/proc/%d/%s", pid, file))
		return strings.Split(strings.TrimSuffix(string(b), "\x00"), "\x00"), err
	}
	args, argsErr := words("cmdline")
	environ, err := words("environ")
	if err = cmp.Or(argsErr, err); err != nil {
		return nil, nil, err
	}
	c, rest, err := root.Find(args[1:])
	if err != nil || c.ParseFlags(rest) != nil {
		return root, environ, nil // it is another program
	}
	return c, environ, nil
}

// LoadAs is Load for another process, from its parsed command line and its environment. parts are the sections whose
// settings that command has as flags.
func LoadAs(c *cobra.Command, environ []string, parts ...string) (*conf.File, error) {
	s := &Flags{parts: parts}
	if flag := c.Flags().Lookup("config"); flag != nil {
		s.file = flag.Value.String()
	}
	return s.load(c, environ)
}

func (s *Flags) load(c *cobra.Command, environ []string) (*conf.File, error) {
	var f *conf.File
	var err error
	if s.file != "" {
		f, err = conf.Load(s.file, environ)
	} else {
		f, err = conf.LoadSystem(environ)
	}
	if err != nil {
		return nil, err
	}
	for _, part := range s.parts {
		for _, set := range f.Settings(part) {
			if flag := c.Flags().Lookup(set.Key); flag != nil && flag.Changed {
				if err := set.Set(flag.Value.String()); err != nil {
					return nil, fmt.Errorf("--%s: %w", set.Key, err)
				}
			}
		}
	}
	return f, nil
}

// settingFlag is a setting as a flag.
type settingFlag struct{ *conf.Setting }

// Type names the value in the help. That would show none for "bool", though every setting's flag needs one.
func (f settingFlag) Type() string {
	if t := f.Setting.Type(); t != "bool" {
		return t
	}
	return "true|false"
}
