package volume

import (
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/varvefs/varve/conf"
	"github.com/varvefs/varve/status"
)

// Parameters are those of a StorageClass. A zero is not set.
type Parameters struct {
	Class     string  `json:"class,omitempty"`
	Inodes    uint64  `json:"inodes,omitempty"`
	Length    int64   `json:"length,omitempty"`
	TrashTime *uint32 `json:"trash_seconds,omitempty"`
	Memory    int64   `json:"memory,omitempty"`
}

// ParseParameters refuses what it does not know, except for what the sidecars add.
func ParseParameters(given map[string]string) (p Parameters, err error) {
	for name, value := range given {
		switch value = strings.TrimSpace(value); name {
		case "class":
			p.Class = value
		case "inodes":
			if p.Inodes, err = strconv.ParseUint(value, 10, 63); err != nil {
				err = fmt.Errorf("%q is not a number; write for example 1000000", value)
			}
		case "length":
			p.Length, err = parseSize(value)
		case "trashTime":
			var d conf.Duration
			d, err = conf.ParseDuration(value)
			p.TrashTime = new(uint32(min(time.Duration(d)/time.Second, math.MaxUint32)))
		case "memory":
			p.Memory, err = ParseMemory(value)
		default:
			if !strings.HasPrefix(name, "csi.storage.k8s.io/") {
				err = errors.New("it is unknown; there are class, inodes, length, trashTime and memory")
			}
		}
		if err != nil {
			return p, status.Errorf(status.Invalid, "the parameter %q of the StorageClass: %v", name, err)
		}
	}
	return p, nil
}

// parseSize reads bytes in the units of Varve or Kubernetes.
func parseSize(text string) (int64, error) {
	if text = strings.TrimSpace(text); strings.HasSuffix(text, "i") {
		text += "B"
	}
	size, err := conf.ParseSize(text)
	return int64(size), err
}

// ParseMemory reads the memory of a mount.
func ParseMemory(text string) (int64, error) {
	size, err := parseSize(text)
	if err == nil && size < 64<<20 {
		err = fmt.Errorf("%q is too little memory for a mount; give at least 64Mi", text)
	}
	return size, err
}
