package sim

import "hash/maphash"

var digestSeed = maphash.MakeSeed()

// Digest is a hash of the names, sizes and durable contents of all files. It is the same for disks of one process that
// hold the same, so that a test can tell which crashes leave a state that it has checked. It reads only the pages that
// have changed since the last clone.
func (d *Disk) Digest() (sum uint64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for name, c := range d.files {
		sum += maphash.Comparable(digestSeed, [...]uint64{maphash.String(digestSeed, name), uint64(c.size), c.digest()})
	}
	return sum
}

// digest is the sum of the digests of all durable pages.
func (c *file) digest() uint64 {
	sum := c.baseDigest
	for i, p := range c.pages {
		sum += p.digest(i) - c.base[i].digest(i)
	}
	return sum
}

// digest is a hash of page i; 0 for a page of zeros, whether it exists or not.
func (p *page) digest(i int64) uint64 {
	if p == nil || *p == (page{}) {
		return 0
	}
	return maphash.Comparable(digestSeed, [...]uint64{uint64(i), maphash.Bytes(digestSeed, p[:])})
}
