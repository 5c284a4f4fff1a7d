package main

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"
)

// explain makes a command and those below it answer wrong or missing arguments with their usage. Cobra alone says
// only how many arguments it wants.
func explain(c *cobra.Command) {
	for _, sub := range c.Commands() {
		explain(sub)
	}
	check := c.Args
	if check == nil {
		return
	}
	c.Args = func(c *cobra.Command, args []string) error {
		err := check(c, args)
		if err == nil {
			err = c.ValidateRequiredFlags()
		}
		if err != nil {
			return fmt.Errorf("%w; usage: %s; see '%s --help'", err, c.UseLine(), c.CommandPath())
		}
		return nil
	}
}

// unknownCommand is the error for a command that does not exist. Cobra prints the help instead below the first level,
// and succeeds.
func unknownCommand(root *cobra.Command, args []string) error {
	root.InitDefaultHelpCmd()
	root.InitDefaultCompletionCmd(args...)
	c, rest, _ := root.Find(args)
	if c.Use != c.Name() && c.Runnable() { // it takes arguments, too
		return nil
	}
	if !c.HasSubCommands() || len(rest) == 0 || strings.HasPrefix(rest[0], "-") || strings.HasPrefix(rest[0], "__") { // "__complete" asks for completions
		return nil
	}
	c.SuggestionsMinimumDistance = 2
	hint := fmt.Sprintf("see '%s --help'", c.CommandPath())
	if names := c.SuggestionsFor(rest[0]); len(names) > 0 {
		hint = fmt.Sprintf("did you mean '%s %s'?", c.CommandPath(), strings.Join(names, "' or '"+c.CommandPath()+" "))
	}
	return fmt.Errorf("unknown command '%s %s'; %s", c.CommandPath(), rest[0], hint)
}
