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
// identity, or its directory, alone or behind the address of its chunkserver. Without force the master refuses while
// the disk may have the only copy of a chunk.
func (c *Client) ForgetDisk(ctx context.Context, name string, force bool) (*wire.ForgetDiskReply, error) {
	st, err := c.Status(ctx)
	if err != nil {
		return nil, err
	}
	id, server, dir := strings.ToLower(name), "", ""
	if i := strings.IndexByte(name, '/'); i >= 0 {
		dir = path.Clean(name[i:])
		if server, err = c.serverAt(ctx, strings.TrimSuffix(name[:i], ":")); err != nil {
			return nil, err
		}
	}
	found := slices.DeleteFunc(Disks(st), func(d Disk) bool {
		here := path.Clean(d.Path) == dir && (server == "" || server == d.Addr || server == d.Server)
		return !here && (d.ID != id || id == "")
	})
	d, err := oneDisk(name, found)
	if err != nil {
		return nil, err
	}
	return ask[wire.ForgetDiskReply](ctx, c.put, wire.AskForgetDisk, wire.ForgetDiskArgs{Server: d.Server, Disk: d.ID, Force: force})
}

// oneDisk picks the disk that is meant, of those that fit a name: where a new disk has the directory of one that is
// missing, it is the missing one.
func oneDisk(name string, found []Disk) (Disk, error) {
	away := slices.DeleteFunc(slices.Clone(found), func(d Disk) bool { return d.State != wire.DiskMissing && d.State != "failed" })
	if len(away) > 0 {
		found = away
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
