package chunk

// span is bytes of a chunk, as other packages have them under their own names.
type span = struct{ Off, Len uint32 }

// Without returns the bytes of list that are not in gone. Each of the two is in order, without overlaps.
func Without[R ~span](list, gone []R) (left []R) {
	for _, g := range list {
		from, end := span(g).Off, span(g).Off+span(g).Len
		for ; len(gone) > 0 && span(gone[0]).Off < end; gone = gone[1:] {
			out := span(gone[0])
			if from < out.Off {
				left = append(left, R{from, out.Off - from})
			}
			if from = max(from, out.Off+out.Len); from > end {
				break
			}
		}
		if from < end {
			left = append(left, R{from, end - from})
		}
	}
	return left
}
