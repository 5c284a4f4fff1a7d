package clients

import (
	"errors"
	"fmt"
	"math"
	"path"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/spf13/cobra"

	"github.com/varvefs/varve/cmd/varve/internal/accounts"
	"github.com/varvefs/varve/cmd/varve/internal/moment"
	"github.com/varvefs/varve/internal/security/auth"
	"github.com/varvefs/varve/wire"
)

// ruleFlags are the flags that say what a credential allows. args has what they were given.
type ruleFlags struct{ args wire.CredentialArgs }

func addRuleFlags(c *cobra.Command) *ruleFlags {
	r, f := &ruleFlags{}, c.Flags()
	f.Func("path", "the `directory` of the file system that it is for", r.setPath)
	f.BoolFunc("ro", "allow no changes", setSwitch(&r.args.ReadOnly, true))
	f.Func("map-root", "root of a mount counts as `USER:GROUP`", r.setMapping(wire.MapRoot))
	f.Func("map-all", "every user of a mount counts as `USER:GROUP`", r.setMapping(wire.MapAll))
	f.Func("from", "admit only mounts from these addresses or `networks`, or from any; may be repeated", r.addNetworks)
	f.Func("expires", "`when` it ends: after a time as 30d or 1y, at the start of a day as 2030-01-31, or never",
		r.setExpiry)
	f.BoolFunc("admin", "let root of a mount set quotas and protecting flags", setSwitch(&r.args.Admin, true))
	f.BoolFunc("encrypt-data", "encrypt its connections to chunkservers, too", setSwitch(&r.args.EncryptData, true))
	f.BoolVar(&r.args.OldSnaps, "old-snapshots", false, "also show the snapshots of the directory's former tenants; cannot be taken back")
	r.addLimits(c)
	c.MarkFlagsMutuallyExclusive("map-root", "map-all")
	return r
}

// addOpposites adds the flags that take back what others have set.
func (r *ruleFlags) addOpposites(c *cobra.Command) {
	f := c.Flags()
	f.BoolFunc("rw", "allow changes", setSwitch(&r.args.ReadOnly, false))
	f.BoolFunc("no-admin", "take --admin back", setSwitch(&r.args.Admin, false))
	f.BoolFunc("no-encrypt-data", "take --encrypt-data back", setSwitch(&r.args.EncryptData, false))
	f.BoolFunc("no-map", "take --map-root and --map-all back", func(text string) error {
		on, err := strconv.ParseBool(text)
		if on {
			r.args.Mapping = &wire.Mapping{}
		}
		return err
	})
	c.MarkFlagsMutuallyExclusive("ro", "rw")
	c.MarkFlagsMutuallyExclusive("admin", "no-admin")
	c.MarkFlagsMutuallyExclusive("encrypt-data", "no-encrypt-data")
	c.MarkFlagsMutuallyExclusive("map-root", "map-all", "no-map")
}

// setSwitch makes the function of a flag without a value, which sets a field to meaning.
func setSwitch(field **bool, meaning bool) func(string) error {
	return func(text string) error {
		on, err := strconv.ParseBool(text)
		*field = new(on == meaning)
		return err
	}
}

func (r *ruleFlags) setPath(text string) error {
	if text = strings.TrimPrefix(text, "varve:"); !strings.HasPrefix(text, "/") {
		return errors.New("write it from the root of the file system, as /projects/film")
	}
	r.args.Path = new(path.Clean(text))
	return nil
}

func (r *ruleFlags) setMapping(who string) func(string) error {
	return func(text string) error {
		uid, gid, err := parseOwner(text)
		r.args.Mapping = &wire.Mapping{Who: who, Uid: uid, Gid: gid}
		return err
	}
}

// parseOwner reads USER:GROUP, by names of this host or by numbers. Without a group it is the user's own.
func parseOwner(text string) (uid, gid uint32, err error) {
	user, group, _ := strings.Cut(text, ":")
	if user = strings.TrimSpace(user); user == "" {
		return 0, 0, errors.New("write USER:GROUP, as nobody:nogroup or 1000:1000")
	}
	if strings.TrimSpace(group) == "" {
		e, err := accounts.Users.Lookup(user)
		if err != nil {
			return 0, 0, fmt.Errorf("%w; write USER:GROUP in numbers", err)
		}
		return e.ID, e.GID, nil
	}
	if uid, err = accounts.Users.ID(user); err != nil {
		return 0, 0, err
	}
	gid, err = accounts.Groups.ID(group)
	if uid == math.MaxUint32 || gid == math.MaxUint32 {
		err = fmt.Errorf("%d stands for no user or group", uint32(math.MaxUint32))
	}
	return uid, gid, err
}

func (r *ruleFlags) addNetworks(text string) error {
	words := strings.FieldsFunc(text, func(c rune) bool { return c == ',' || unicode.IsSpace(c) })
	if len(words) == 0 { // as from a variable that is not set
		return errors.New("write addresses or networks, or any")
	}
	if len(words) == 1 && strings.EqualFold(words[0], "any") {
		r.args.From = &[]string{}
		return nil
	}
	if r.args.From == nil {
		r.args.From = &[]string{}
	}
	for _, word := range words {
		n, err := auth.ParseNetwork(word)
		if err != nil {
			return err
		}
		*r.args.From = append(*r.args.From, n.String())
	}
	return nil
}

func (r *ruleFlags) setExpiry(text string) error {
	life, err := parseLifetime(text, time.Now())
	r.args.Lifetime = new(int64(life))
	return err
}

// parseLifetime reads when a credential ends, and returns how long after now that is; 0: never.
func parseLifetime(text string, now time.Time) (time.Duration, error) {
	if text = strings.TrimSpace(text); strings.EqualFold(text, "never") {
		return 0, nil
	}
	if _, err := strconv.ParseFloat(text, 64); err == nil {
		return 0, errors.New("it needs a unit, as in 30d or 12h; or write never")
	}
	d, err := moment.ParseSpan(text)
	life := time.Duration(d)
	for _, layout := range []string{time.DateOnly, "2006-01-02 15:04", time.DateTime, time.RFC3339} {
		if end, notSo := time.ParseInLocation(layout, text, now.Location()); notSo == nil {
			life, err = end.Sub(now), nil
		}
	}
	switch {
	case err != nil:
		return 0, errors.New("write a time as 12h, 30d or 1y, a day as 2030-01-31, or never")
	case life <= 0:
		return 0, errors.New("that is not in the future; 'varve client revoke' ends a credential now")
	}
	return life, nil
}
