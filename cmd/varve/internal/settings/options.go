package settings

import "github.com/spf13/cobra"

// AddMountOptions adds the flag -o. As with mount(8), the lists of several count together, and so do those of the
// flag --options, if the command has the setting mount.options.
func AddMountOptions(c *cobra.Command, name string, options *string) {
	c.Flags().VarP((*optionList)(options), name, "o", "mount options, separated by commas; it may be repeated")
	if setting := c.Flags().Lookup("options"); setting != nil {
		setting.Value = (*optionList)(options)
	}
}

type optionList string

func (l *optionList) String() string { return string(*l) }
func (l *optionList) Type() string   { return "string" }

func (l *optionList) Set(more string) error {
	if *l != "" && more != "" {
		*l += ","
	}
	*l += optionList(more)
	return nil
}
