package driver

import (
	"path/filepath"

	"github.com/container-storage-interface/spec/lib/go/csi"

	"github.com/varvefs/varve/csi/internal/store"
	"github.com/varvefs/varve/status"
)

func need(what string, given bool) error {
	if given {
		return nil
	}
	return status.Errorf(status.Invalid, "the request needs %s", what)
}

func needID(id string) error { return need("the ID of a volume", id != "") }

func needPath(path string) error { return need("an absolute path", filepath.IsAbs(path)) }

// supported accepts all access modes of a file system.
func supported(all ...*csi.VolumeCapability) error {
	for _, c := range all {
		if c.GetBlock() != nil {
			return status.Errorf(status.Invalid, "Varve has no block devices; use volumeMode: Filesystem")
		}
		if c.GetMount() == nil || c.GetAccessMode().GetMode() == csi.VolumeCapability_AccessMode_UNKNOWN {
			return need("a capability with an access type and mode", false)
		}
	}
	return need("a capability", len(all) > 0)
}

func readerOnly(c *csi.VolumeCapability) bool {
	mode := c.GetAccessMode().GetMode()
	return mode == csi.VolumeCapability_AccessMode_SINGLE_NODE_READER_ONLY ||
		mode == csi.VolumeCapability_AccessMode_MULTI_NODE_READER_ONLY
}

func rangeOf(c *csi.CapacityRange) (store.Range, error) {
	r := store.Range{Least: c.GetRequiredBytes(), Most: c.GetLimitBytes()}
	return r, need("a size between 0 and its limit", r.Least >= 0 && (r.Most == 0 || r.Most >= r.Least))
}
