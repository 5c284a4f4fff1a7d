package admin

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// Disk is a disk with its chunkserver.
type Disk struct {
	Server string `json:"server"` // identity
	Addr   string `json:"addr"`
	wire.DiskStatus
}

// Disks lists the disks in a status, by chunkserver.
func Disks(st *wire.Status) []Disk {
	list := []Disk{}
	for i := range st.Servers {
		s := &st.Servers[i]
		for _, d := range s.Disks {
			list = append(list, Disk{s.ID, s.Addr, d})
		}
	}
	return list
}

// ForgetDisk gives up a disk that has failed or is missing: the master no longer expects copies on it. name is its
// identity, or its directory, alone or behind a name of its chunkserver; where a new disk has the directory of one that
// is missing, the missing one is meant. Without force the master refuses while the disk may have the only copy of a
// chunk.
func (c *Client) ForgetDisk(ctx context.Context, name string, force bool) (*wire.ForgetDiskReply, error) {
	d, err := c.diskNamed(ctx, name, isAway)
	if err != nil {
		return nil, err
	}
	args := wire.ForgetDiskArgs{Server: d.Server, Disk: d.ID, Force: force}
	return await[wire.ForgetDiskReply](ctx, c.put, wire.AskForgetDisk, args, reportPatience)
}

func isAway(d Disk) bool { return d.State == wire.DiskMissing || d.State == "failed" }

// diskNamed finds the disk that an operator has named. Of several that fit it picks the preferred one.
func (c *Client) diskNamed(ctx context.Context, name string, preferred func(Disk) bool) (Disk, error) {
	st, err := c.Status(ctx)
	if err != nil {
		return Disk{}, err
	}
	found := Disks(st)
	i := strings.IndexByte(name, '/')
	if i < 0 {
		id := strings.ToLower(strings.TrimSpace(name))
		return oneDisk(name, slices.DeleteFunc(found, func(d Disk) bool { return d.ID != id || id == "" }), preferred)
	}
	found = slices.DeleteFunc(found, func(d Disk) bool { return path.Clean(d.Path) != path.Clean(name[i:]) })
	if host := strings.TrimSuffix(name[:i], ":"); host != "" {
		servers, err := FindServers(ctx, st, host)
		if err != nil {
			return Disk{}, err
		}
		found = slices.DeleteFunc(found, func(d Disk) bool {
			return !slices.ContainsFunc(servers, func(s *wire.ServerStatus) bool { return s.ID == d.Server })
		})
	}
	return oneDisk(name, found, preferred)
}

// oneDisk picks the disk that is meant, of those that fit a name.
func oneDisk(name string, found []Disk, preferred func(Disk) bool) (Disk, error) {
	if rest := slices.DeleteFunc(slices.Clone(found), func(d Disk) bool { return !preferred(d) }); len(rest) > 0 {
		found = rest
	}
	switch {
	case len(found) == 0:
		return Disk{}, fmt.Errorf("disk %q: %w; 'varve disk list' shows those that it has", name, status.NotKnown)
	case len(found) > 1:
		return Disk{}, fmt.Errorf("%d disks fit %q; name one by its identity, as 'varve disk list' shows it", len(found), name)
	case found[0].ID == "":
		return Disk{}, fmt.Errorf("the master knows no identity of disk %s of chunkserver %s; take it out of chunkd.dirs and "+
			"reload the chunkserver", found[0].Path, found[0].Addr)
	}
	return found[0], nil
}
