// Package model is the pure half of test/stress/torment: what a file must hold after each step, what it may hold
// after the death of a mount's process (History), and which step comes next (Planner). It has no clock, no
// file and no goroutine; a seed gives the same steps again.
package model
