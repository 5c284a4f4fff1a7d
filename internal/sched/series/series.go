// Package series finds the next of numbered names such as "frame0099.png", so that a mount can fetch files before a
// program asks for them. The mount recognises a series and the master continues it. It has no state and no locks.
package series

// Next returns the name whose number is higher by one. The number ends suffix bytes before the end, and keeps its leading
// zeros. It returns "" if there is no digit.
func Next(name string, suffix int) string { return string(appendNext(nil, name, suffix)) }

func appendNext(to []byte, name string, suffix int) []byte {
	end := len(name) - suffix
	if end <= 0 || end > len(name) || !digit(name[end-1]) {
		return nil
	}
	nines := end
	for nines > 0 && name[nines-1] == '9' {
		nines--
	}
	if nines > 0 && digit(name[nines-1]) {
		to = append(append(to, name[:nines-1]...), name[nines-1]+1)
	} else {
		to = append(append(to, name[:nines]...), '1')
	}
	for range end - nines {
		to = append(to, '0')
	}
	return append(to, name[end:]...)
}

// Follows reports whether name is Next of previous, and with which suffix.
func Follows(previous, name string) (suffix int, ok bool) {
	for suffix < min(len(previous), len(name)) && previous[len(previous)-1-suffix] == name[len(name)-1-suffix] {
		suffix++
	}
	var room [64]byte
	return suffix, name != "" && string(appendNext(room[:0], previous, suffix)) == name
}

func digit(b byte) bool { return '0' <= b && b <= '9' }
