package main

import (
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/cobra/doc"
	"github.com/varvefs/varve/cmd/varve/internal/moosefs"
	"github.com/varvefs/varve/cmd/varve/internal/mount"
)

// linkNames are the names under which packages install links to the binary.
func linkNames() []string {
	names := []string{
		mount.HelperPrefix + "varve", mount.UnhelperPrefix + "fuse.varve",
		mount.HelperPrefix + "moosefs", mount.HelperPrefix + "mfsmount", mount.HelperPrefix + "fuse.mfsmount", // types in lines of fstab
	}
	for _, t := range moosefs.Tools() {
		if t.Implemented() {
			names = append(names, t.Name)
		}
	}
	return names
}

// manCommand writes what --help says as manual pages. Packages have them; who installs the binary alone can make them.
func manCommand() *cobra.Command {
	return &cobra.Command{
		Use:    "man DIR",
		Short:  "write the manual pages of all commands below a directory, say /usr/local/share/man",
		Args:   cobra.ExactArgs(1),
		Hidden: true,
		RunE: func(_ *cobra.Command, args []string) error {
			if err := writePages(root(), args[0], "1"); err != nil {
				return err
			}
			for _, name := range linkNames() {
				section := "1"
				if strings.Contains(name, "mount") {
					section = "8"
				}
				if err := writePages(rootFor(name), args[0], section); err != nil {
					return err
				}
			}
			return nil
		},
	}
}

func writePages(c *cobra.Command, dir, section string) error {
	dir = filepath.Join(dir, "man"+section)
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	forPages(c)
	return doc.GenManTree(c, &doc.GenManHeader{Section: section, Source: "Varve " + version, Manual: "Varve"}, dir)
}

// forPages makes of help texts, whose lines stand as they are, what the generator of pages reads: Markdown.
func forPages(c *cobra.Command) {
	c.DisableAutoGenTag = true
	if c.Long != "" {
		c.Long = "```\n" + c.Long + "\n```"
	}
	for _, sub := range c.Commands() {
		forPages(sub)
	}
}
