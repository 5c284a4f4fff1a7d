// Package fileproto is a mount's side of the protocol of an inode: the sequences that acquire a capability, learn
// attributes, regain a lost W, commit, fsync, truncate, write beside other mounts and answer a revocation. Packages caps,
// writeback and revoke decide; this one puts their decisions in order, and waits between them.
//
// It has no goroutine, lock, timer or connection of its own. A Host and an Owner supply those: with goroutines in
// package client, and with fibers in test/sim/data, so that the simulation runs the code of the product.
//
// Methods of Inode are called, and return, with the Owner's lock held; they release it while they wait. Methods of Mount
// take the locks themselves. The effects of package writeback start in Inode.Dispatch, which the Owner calls whenever
// the lock is released.
package fileproto
