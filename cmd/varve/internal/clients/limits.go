package clients

import (
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/varvefs/varve/conf"
	"github.com/varvefs/varve/wire"
)

// noLimit takes a limit back.
const noLimit = "none"

func (r *ruleFlags) addLimits(c *cobra.Command) {
	set := func(field **uint64, parse func(string) (uint64, error)) func(string) error {
		return func(text string) (err error) {
			limit := uint64(0)
			if text = strings.TrimSpace(text); !strings.EqualFold(text, noLimit) {
				limit, err = parse(strings.TrimSuffix(text, "/s"))
			}
			*field = &limit
			return err
		}
	}
	f := c.Flags()
	f.Func("read-limit", "the `rate` at which all its mounts together may read, as 2GB/s, or none",
		set(&r.args.ReadLimit, parseByteRate))
	f.Func("write-limit", "the `rate` at which they may write, as 500MB/s, or none", set(&r.args.WriteLimit, parseByteRate))
	f.Func("ops-limit", "the `number` of operations that they may ask of the master in a second, or none",
		set(&r.args.OpsLimit, parseOpsRate))
}

// parseByteRate reads the bytes of a second.
func parseByteRate(text string) (uint64, error) {
	size, err := conf.ParseSize(text)
	_, notBare := strconv.ParseFloat(text, 64)
	switch {
	case err != nil || notBare == nil:
		return 0, errors.New("write bytes a second with a unit, as 500MB/s or 2GiB/s, or " + noLimit)
	case strings.HasSuffix(text, "b"): // as in Gb/s
		return 0, errors.New("that looks like bits; write bytes a second, as 500MB/s or 2GiB/s")
	case size < wire.LeastByteRate:
		return 0, fmt.Errorf("the lowest limit is %s; %s takes it back", wire.LimitText("read", wire.LeastByteRate), noLimit)
	}
	return uint64(size), nil
}

// parseOpsRate reads the operations of a second.
func parseOpsRate(text string) (uint64, error) {
	n, err := strconv.ParseUint(text, 10, 32)
	if err != nil || n == 0 {
		return 0, errors.New("write a whole number of operations a second above 0, as 5000, or " + noLimit)
	}
	return n, nil
}
