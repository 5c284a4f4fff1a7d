// Package moosefs moves a tree from a MooseFS that is in use into a mirror, for 'varve import'. It is one more sender
// for package receive: masters, chunkservers and mounts know nothing of it.
//
//	metadata  reads the master's image, and says what its changelog has touched (pure)
//	refresh   asks the master what those inodes are now
//	manifest  is the tree of one pass, as a file (pure)
//	diff      lists the records that lead from one manifest to the next (pure)
//	plan      counts what is there, and what cannot be kept (pure)
//	source    reads the master's directory and the mount
//	transfer  runs the passes, and the end of an import
//	verify    compares two mounts, and shares no code with those
//	parallel  spreads calls over goroutines
//	recorded  has files of a real MooseFS, for tests
package moosefs
