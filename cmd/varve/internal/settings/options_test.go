package settings

import (
	"testing"

	"github.com/spf13/cobra"
)

func TestRepeatedMountOptions(t *testing.T) {
	var c cobra.Command
	var options string
	Add(&c, "mount")
	AddMountOptions(&c, "option", &options)
	err := c.ParseFlags([]string{"--options", "nodev", "-o", "ro", "-o", "", "--option=direct_io,noatime", "--options=noexec"})
	if err != nil || options != "nodev,ro,direct_io,noatime,noexec" {
		t.Errorf("the options are %q: %v", options, err)
	}
}
