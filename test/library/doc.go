// Package library tests the example of docs/reference/library.md against a cluster of package rig.
package library
