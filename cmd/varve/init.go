package main

import (
	"fmt"

	"github.com/spf13/cobra"
	"github.com/varvefs/varve/cmd/varve/internal/settings"
	"github.com/varvefs/varve/conf"
)

func initCommand() *cobra.Command {
	var keyFile string
	c := &cobra.Command{
		Use:   "init",
		Short: "make the cluster key that all hosts share",
		Long:  "Make the cluster key. Copy the file to every host of the cluster: whoever has it may join and mount.",
		Args:  cobra.NoArgs,
	}
	s := settings.Add(c)
	c.Flags().StringVar(&keyFile, "key-file", conf.Default().Cluster.KeyFile,
		"where to write the key; without, cluster.key-file of the configuration (VARVE_CLUSTER_KEY_FILE)")
	c.RunE = func(c *cobra.Command, _ []string) error {
		if !c.Flags().Changed("key-file") {
			f, err := s.Load(c)
			if err != nil {
				return err
			}
			keyFile = f.Cluster.KeyFile
		}
		if err := settings.MakeKey(keyFile); err != nil {
			return err
		}
		fmt.Fprintf(c.OutOrStdout(), "made %s; copy it to the other hosts of the cluster\n", keyFile)
		return nil
	}
	return c
}

func sampleCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "sample-config",
		Short: "print a configuration file with every setting and its default",
		Args:  cobra.NoArgs,
		Run:   func(c *cobra.Command, _ []string) { fmt.Fprint(c.OutOrStdout(), conf.Sample()) },
	}
}
