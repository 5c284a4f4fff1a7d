// Package library tests the Go library from outside, against a cluster of package rig: the program of
// docs/reference/library.md in a module of its own, a program of the first releases, and package fsys beside a mount.
package library
