// Package mirror tests sender and receiver between two clusters of test/rig. It changes and compares trees only by
// system calls on mounts. It has nothing but tests.
package mirror
