package inode

// SharedW is how a shared write capability is held. Whatever revokes W revokes it.
const SharedW = W | S

// mode is a row of the table of capabilities. To be allowed S is to write at a given offset, in a chunk that no other
// session writes. To be allowed W is to know and change size and attributes, too.
type mode struct {
	allows Rights // to the holder, beside D
	admits Rights // to other sessions
}

func (r Rights) mode() mode {
	switch {
	case r&S != 0:
		return mode{allows: S, admits: SharedW}
	case r&W != 0:
		return mode{allows: R | W | S}
	case r != 0:
		return mode{allows: r, admits: R | D}
	}
	return mode{admits: R | W | D | S}
}

// Allows is what the holder of r may do.
func (r Rights) Allows() Rights { return r.mode().allows | r&D }

// Beside is the part of r that a session may hold while the others hold so much together.
func (r Rights) Beside(others Rights) Rights {
	if others&S != 0 && r&S == 0 {
		return 0
	}
	return r.Keep(others.mode().admits)
}

// Keep is the part of r that a mask leaves. S goes with W, whether the mask has it or not.
func (r Rights) Keep(mask Rights) Rights {
	if r&mask&W != 0 {
		return r & (mask | S)
	}
	return r & mask &^ S
}
