package chunkd

// The stores share the memory of Config.IndexCache: half of it in equal parts, for what each is busy with, and half by
// what they hold.

// shareEvery is with which probes the shares are brought up to date.
const shareEvery = 5

// cacheShares divides bytes among disks that hold so many bytes each, and so many others that are being opened.
func cacheShares(bytes int64, used []uint64, opening int) []int64 {
	var sum float64
	for _, n := range used {
		sum += float64(n) + 1
	}
	equal := float64(bytes) / float64(len(used)+opening)
	shares := make([]int64, len(used))
	for i, n := range used {
		shares[i] = max(1, int64(equal/2+equal/2*float64(len(used))*(float64(n)+1)/sum))
	}
	return shares
}

// shareCache gives each disk that serves its share.
func (s *Server) shareCache() {
	if s.cfg.IndexCache == nil {
		return
	}
	var disks []*disk
	var used []uint64
	opening := 0
	for _, d := range s.shelf.all() {
		if d.ok() {
			disks, used = append(disks, d), append(used, d.store.Space().Used)
		} else if d.opening() {
			opening++
		}
	}
	for i, bytes := range cacheShares(s.cfg.IndexCache(), used, opening) {
		disks[i].store.SetIndexCache(bytes)
	}
}

// firstShare is that of one of so many disks while it is opened; 0: the store's default.
func (c *Config) firstShare(disks int) int64 {
	if c.IndexCache == nil {
		return 0
	}
	return max(1, c.IndexCache()/int64(max(disks, 1)))
}
