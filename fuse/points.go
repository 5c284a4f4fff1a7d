package fuse

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/varvefs/varve/fuse/internal/abi"
)

// Type is the type of our mounts, as mount(8) shows it.
const Type = abi.FSType

// PointsOf gives the type of the file system on which path lies and the places where it is mounted,
// first the one that path leads to. It does not touch path.
func PointsOf(path string) (fsType string, points []string, err error) {
	at, err := mountOf(path)
	if err != nil {
		return "", nil, err
	}
	mounts, err := readMountInfo()
	points = []string{at.point}
	for _, m := range mounts {
		if m.minor == at.minor && m.source == at.source && m.point != at.point {
			points = append(points, m.point)
		}
	}
	return at.fsType, points, err
}

// PointsBelow lists the mount points of any file system below a directory, which is given by its real path. It does not
// touch them.
func PointsBelow(dir string) (relative []string, err error) {
	mounts, err := readMountInfo()
	for _, m := range mounts {
		if rest, ok := strings.CutPrefix(m.point, strings.TrimSuffix(dir, "/")+"/"); ok && rest != "" {
			relative = append(relative, rest)
		}
	}
	slices.Sort(relative)
	return slices.Compact(relative), err
}

// ConnectionAt gives the kernel's number for the connection of the mount at dir, and the user who has mounted it. It
// does not touch the mount.
func ConnectionAt(dir string) (minor uint32, ownerUID int, err error) {
	abs, err := findMountpoint(dir)
	if err != nil {
		return 0, 0, err
	}
	m, ok := mountedOn(abs)
	if !ok || m.fsType != Type {
		return 0, 0, fmt.Errorf("it is no mount point of Varve; 'findmnt -t %s' lists them", Type)
	}
	_, owner, _ := strings.Cut(m.options, ",user_id=")
	owner, _, _ = strings.Cut(owner, ",")
	ownerUID, err = strconv.Atoi(owner)
	return m.minor, ownerUID, err
}
