package seed

// event is something that happens at a time.
type event struct {
	at   Nanos
	seq  uint64
	life *Life // that does it; nil: the world
	do   func()
}

func (e *event) before(o *event) bool { return e.at < o.at || e.at == o.at && e.seq < o.seq }

// events is a heap, the earliest first. container/heap would allocate twice for each.
type events []event

func (q *events) push(e event) {
	*q = append(*q, e)
	list, i := *q, len(*q)-1
	for ; i > 0 && e.before(&list[(i-1)/2]); i = (i - 1) / 2 {
		list[i] = list[(i-1)/2]
	}
	list[i] = e
}

func (q *events) pop() event {
	list, n := *q, len(*q)-1
	first, last, i := list[0], list[n], 0
	for child := 1; child < n; i, child = child, 2*child+1 {
		if child+1 < n && list[child+1].before(&list[child]) {
			child++
		}
		if !list[child].before(&last) {
			break
		}
		list[i] = list[child]
	}
	list[i] = last
	list[n] = event{}
	*q = list[:n]
	return first
}
