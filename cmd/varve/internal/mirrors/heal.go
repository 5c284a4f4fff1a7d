package mirrors

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/spf13/cobra"
	"github.com/varvefs/varve/cmd/varve/internal/output"
	"github.com/varvefs/varve/internal/mirror/pull"
	"github.com/varvefs/varve/internal/mirror/receive"
	"github.com/varvefs/varve/internal/security/credential"
	"github.com/varvefs/varve/wire"
)

func healCommand() *cobra.Command {
	const long = `The chunks come from the snapshots that both sites have, and return to all files and snapshots that had them. The
directory stays in use. In a mirror the service does this by itself; its source needs --from. The command names the
files that are left, and then exits with 1.

`
	var from string
	var inside bool
	var limit *uint64
	c := dirCommand("heal DIR", "fetch lost chunks from the other site", long+dirHelp, cobra.ExactArgs(1), func(c *call) error {
		if err := c.openDir(); err != nil {
			return err
		}
		s := cmp.Or(c.found, &wire.Mirror{}).MirrorSettings
		if from != "" {
			file, err := credential.Read(from)
			if err != nil {
				return err
			}
			s.Credential = file.Text()
		} else if s.Credential == "" {
			return errors.New("run 'varve client add NAME --path DIR --mirror' at the other site, and give its file as --from")
		}
		return c.heal(s.Credential, pull.HealOptions{Limit: valueOr(limit, s.Limit), Outside: !inside})
	})
	c.Flags().StringVar(&from, "from", "", "`file` that 'varve client add --mirror' has written at the other site")
	c.Flags().BoolVar(&inside, "inside", false, "give the other site's bytes to no clone outside DIR, like the service")
	addLimitFlag(c, &limit)
	return c
}

func (c *call) heal(credential string, o pull.HealOptions) error {
	other, err := c.Connect(c.ctx, credential)
	if err != nil {
		return err
	}
	defer other.Close()
	if other.Client.Cluster() == c.Client.Cluster() {
		return errors.New("the credential is of this cluster; give one that 'varve client add --mirror' has written at the other site")
	}
	if c.found != nil {
		_, err = receive.Claim(c.ctx, c.dir, c.found.Source != "") // from the service, until the session ends
	}
	var last pull.Healed
	healed, end := 0, output.Progress("fetching lost chunks", nil)
	for more := true; more && err == nil; more = last.Chunks > 0 { // a file may need more of a chunk than its clone did
		last, err = c.Heal(c.ctx, c.dir.Ino, other, o)
		healed += last.Chunks
	}
	if end(); err != nil {
		return err
	}
	named := map[string]bool{}
	for _, u := range last.Left {
		for _, path := range u.Living() {
			if !named[path] {
				named[path] = true
				c.warn("%s: %v", output.Printable(path), c.explain(u.Why))
			}
		}
	}
	if c.say("lost chunks that have come from the other site: %d", healed); len(last.Left) > 0 {
		return fmt.Errorf("lost chunks that are left: %d; see 'varve missing'", len(last.Left))
	}
	return nil
}
