package fuse

import "github.com/varvefs/varve/fuse/internal/abi"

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
