// Package limits has the table of what a client may use at most: memory, connections, requests in
// work. It is pure: cmd describes the machine, package client asks for the limits of it and hands them
// to the packages that keep to them. None of these looks at the machine.
package limits

import "cmp"

// Machine is what there is for a client's process. Where it is not known (0), the client takes what two
// cores, 24 GiB and 1024 descriptors have for it.
type Machine struct {
	Cores  int   // on which it runs at the same time
	Memory int64 // bytes that it may use: half of what the host, or its cgroup, has
	Files  int64 // descriptors that it may have open
}

// Limits are the most that a client uses.
type Limits struct {
	WriteBuffer  int64 // bytes written and not yet durable
	Cache        int64 // bytes of files that are kept
	ReadAhead    int64 // bytes of them read ahead of one program
	ReadAheadHDD int64 // instead, where the file is on hard disks
	Inodes       int64 // whose attributes and names are kept
	Maps         int64 // bytes for where data lies on the disks of this host
	LentFiles    int64 // descriptors that chunkservers of this host have lent

	ReadConns   int64 // connections to one chunkserver for reads
	WriteConns  int64 // and for writes: each chunk stays on one
	Flying      int64 // writes in flight to one chunk
	FlyingBytes int64 // and bytes in them
	Commits     int64 // in work
	Surveys     int64 // questions at a time about the holes of one file
}

const (
	kib = 1 << 10
	mib = 1 << 20
	gib = 1 << 30
)

// resource is what limits follow.
type resource uint8

const (
	cores resource = iota
	memory
	files
)

// rule says how one limit follows the machine.
type rule struct {
	limit  func(*Limits) *int64
	grows  growth
	within bound // zero: it takes nothing that may be short
}

// growth is so much for each so many of a resource, not less than least and not more than most.
type growth struct {
	give, per   int64
	with        resource
	least, most int64
}

// bound is one part of so many of a resource, but for what is needed in any case.
type bound struct {
	part int64
	of   resource
	must int64
}

// rules is the table. What moves bytes grows with the cores, which move them; what is kept grows with
// memory. least is what two cores can use. Of a process's memory another eighth is for the
// kernel's requests, and the rest for what is in work and what the garbage collector has not found yet.
var rules = []rule{
	// What is written until the disks have it. least keeps seven chunks of one stream in flight, or eight streams in long runs.
	{func(l *Limits) *int64 { return &l.WriteBuffer }, growth{128 * mib, 1, cores, 512 * mib, 8 * gib}, bound{4, memory, 8 * mib}},
	{func(l *Limits) *int64 { return &l.Cache }, growth{1, 64, memory, 256 * mib, 8 * gib}, bound{4, memory, 0}},
	// Never more than a quarter of the cache, see For.
	{func(l *Limits) *int64 { return &l.ReadAhead }, growth{1 * mib, 1, cores, 16 * mib, 64 * mib}, bound{}},
	// Each takes 1 KiB, with the names in it if it is a directory: together an eighth of the memory.
	{func(l *Limits) *int64 { return &l.Inodes }, growth{1, 64 * kib, memory, 256 * kib, 8 * mib}, bound{8 * kib, memory, 1 * kib}},
	// A thousandth of the data that they are about.
	{func(l *Limits) *int64 { return &l.Maps }, growth{1, 256, memory, 64 * mib, 1 * gib}, bound{32, memory, 0}},
	{func(l *Limits) *int64 { return &l.LentFiles }, growth{1, 16, files, 4 * kib, 64 * kib}, bound{4, files, 0}},

	// A connection is the work of one core on either side, and takes some 100 KiB there.
	{func(l *Limits) *int64 { return &l.ReadConns }, growth{1, 4, cores, 1, 8}, bound{256 * mib, memory, 1}},
	{func(l *Limits) *int64 { return &l.WriteConns }, growth{1, 8, cores, 1, 4}, bound{256 * mib, memory, 1}},
	{func(l *Limits) *int64 { return &l.Flying }, growth{16, 1, cores, 256, 1024}, bound{}},
	{func(l *Limits) *int64 { return &l.FlyingBytes }, growth{1 * mib, 1, cores, 16 * mib, 64 * mib}, bound{16, memory, 16 * mib}},
	{func(l *Limits) *int64 { return &l.Commits }, growth{1, 4, cores, 4, 16}, bound{}},
	{func(l *Limits) *int64 { return &l.Surveys }, growth{1, 1, cores, 16, 64}, bound{}},
}

// For gives the limits of a client on a machine. What is set of given is what somebody has chosen, and
// counts instead of what the machine suggests, as far as memory and descriptors allow.
func For(m Machine, given Limits) Limits {
	has := [...]int64{cores: int64(m.Cores), memory: m.Memory, files: cmp.Or(m.Files, 1024)}
	l := given
	for _, r := range rules {
		v, g, b := r.limit(&l), r.grows, r.within
		if *v <= 0 {
			*v = min(max(has[g.with]/g.per*g.give, g.least), g.most)
		}
		if b.part > 0 && has[b.of] > 0 {
			*v = min(*v, max(has[b.of]/b.part, b.must))
		}
	}
	// A chunk is on few hard disks, so that a stream needs several chunks to keep many of them busy.
	l.ReadAheadHDD = min(cmp.Or(max(given.ReadAhead, 0), gib), l.Cache/4*3)
	l.ReadAhead = min(l.ReadAhead, l.Cache/4)
	return l
}
