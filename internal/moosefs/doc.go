// Package moosefs moves a tree from a MooseFS 3 that is in use into a mirror, for 'varve import'. It is one more sender
// for package receive: masters, chunkservers and mounts know nothing of it.
//
//	metadata  reads the master's image, and replays its changelog (pure)
//	manifest  is the tree of one pass, as a file (pure)
//	diff      lists the records that lead from one manifest to the next (pure)
//	plan      counts what is there, and what cannot be kept (pure)
//	source    reads the master's directory and the mount
//	transfer  runs the passes, and the end of an import
//	verify    compares two mounts, and shares no code with those
//	recorded  has files of a real MooseFS, for tests
package moosefs
