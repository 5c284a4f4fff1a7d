// Package mirror has what the parts of mirrors and backups share: a directory of a cluster, and its snapshots.
//
//	send     reads the delta of two snapshots from a cluster, and gives it to a delta.Sink
//	receive  is the Sink that applies it to a mirror
//	stream   is the Sink that writes it to a file, and reads that again
//	extract  is the Sink that lists it, or writes local files
//	verify   compares a snapshot at two sites, and shares no code with those
//	pull     keeps mirrors up to date
//
// The commands 'varve mirror', 'send', 'receive' and 'inspect stream' call them. All lasting state is the masters'.
package mirror
