package admin

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/varvefs/varve/wire"
)

// AwaitingLogs lists the disks that wait after a crash for the logs on their SSDs: all of them, or those that some names
// fit. A name is that of a disk, as for ForgetDisk, or of chunkservers, as for FindServers. It is an error if it fits no
// such disk.
func (c *Client) AwaitingLogs(ctx context.Context, names ...string) ([]Disk, error) {
	st, err := c.Status(ctx)
	if err != nil {
		return nil, err
	}
	all := slices.DeleteFunc(Disks(st), func(d Disk) bool { return !d.AwaitsLog })
	if len(names) == 0 {
		return all, nil
	}
	var tests []func(Disk) bool
	for _, name := range names {
		fits, err := c.diskTest(ctx, st, name)
		if err != nil {
			return nil, err
		}
		if !slices.ContainsFunc(all, fits) {
			return nil, fmt.Errorf("%q has no disk that waits for its log; 'varve disk list' shows the state of each", name)
		}
		tests = append(tests, fits)
	}
	return slices.DeleteFunc(all, func(d Disk) bool {
		return !slices.ContainsFunc(tests, func(fits func(Disk) bool) bool { return fits(d) })
	}), nil
}

// diskTest returns what tells the disks that a name of a disk or of chunkservers fits.
func (c *Client) diskTest(ctx context.Context, st *wire.Status, name string) (func(Disk) bool, error) {
	isID := func(d Disk) bool { return d.ID != "" && strings.EqualFold(d.ID, strings.TrimSpace(name)) }
	if strings.Contains(name, "/") || slices.ContainsFunc(Disks(st), isID) {
		one, err := c.diskNamed(ctx, name, func(d Disk) bool { return d.AwaitsLog })
		return func(d Disk) bool { return d.Server == one.Server && d.ID == one.ID }, err
	}
	servers, err := FindServers(ctx, st, name)
	return func(d Disk) bool {
		return slices.ContainsFunc(servers, func(s *wire.ServerStatus) bool { return s.ID == d.Server })
	}, err
}

// LogRisks lists the chunks whose last writes may be only in the logs for which disks wait, with their files.
func (c *Client) LogRisks(ctx context.Context) ([]wire.MissingChunk, error) {
	return allParts(func(from uint64) ([]wire.MissingChunk, uint64, error) {
		r, err := await[wire.MissingList](ctx, c.put, wire.AskLogRisks, wire.PartArgs{From: from}, reportPatience)
		if err != nil {
			return nil, 0, explainUnknown(err, wire.AskLogRisks)
		}
		return r.Chunks, r.Next, nil
	})
}

// DiscardLogs lets disks from AwaitingLogs go on without their logs. That cannot be undone, and may cost the last writes of
// the chunks in LogRisks.
func (c *Client) DiscardLogs(ctx context.Context, disks []Disk) error {
	for len(disks) > 0 {
		args := wire.DiscardLogsArgs{Server: disks[0].Server}
		for ; len(disks) > 0 && disks[0].Server == args.Server; disks = disks[1:] {
			args.Disks = append(args.Disks, disks[0].ID)
		}
		if _, err := ask[wire.Empty](ctx, c.put, wire.AskDiscardLogs, args); err != nil {
			return explainUnknown(err, wire.AskDiscardLogs)
		}
	}
	return nil
}
