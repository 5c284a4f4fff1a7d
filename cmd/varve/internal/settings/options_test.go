package settings

import (
	"testing"

	"github.com/spf13/cobra"
)

func TestRepeatedMountOptions(t *testing.T) {
	var c cobra.Command
	var options string
	AddMountOptions(&c, "option", &options)
	if err := c.ParseFlags([]string{"-o", "ro", "-o", "", "--option=direct_io,noatime"}); err != nil || options != "ro,direct_io,noatime" {
		t.Errorf("the options are %q: %v", options, err)
	}
}
