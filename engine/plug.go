package engine

import "sync"

// Plug holds back ops that one goroutine submits to files of one disk, so that they share a system call. That goroutine
// sets [Op.Plug], submits them, and calls Unplug before it waits for anything. A backend may ignore it. The zero value
// is ready, and serves once.
type Plug struct {
	mu   sync.Mutex // an op may arrive late, from a goroutine that had to open its file
	gone bool
	ops  List
	run  func(*List)
}

// Hold is for backends: it keeps ops of the file target until Unplug passes all to run. It returns false if p is nil
// or unplugged.
func (p *Plug) Hold(target File, ops []*Op, run func(*List)) bool {
	if p == nil {
		return false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.gone {
		return false
	}
	for _, op := range ops {
		p.ops.Push(target, op)
	}
	p.run = run
	return true
}

// Unplug starts the ops. It may also wait for them, and then calls their Done on this goroutine.
func (p *Plug) Unplug() {
	p.mu.Lock()
	p.gone = true
	p.mu.Unlock()
	if p.run != nil {
		p.run(&p.ops)
	}
}
