package chunk

// ReclaimRoom returns how many bytes a disk of some size takes beyond it for work that frees space, such as folds. That
// comes out of the nineteenth which a store keeps for cleaning: a fiftieth, or on a small disk enough for the largest
// part, as far as there is so much.
func ReclaimRoom(total uint64) uint64 { return max(total/50, min(total/19, Size*5/8)) }
