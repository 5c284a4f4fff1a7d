// Package fairness has the tests of what one mount can cost another, and of the limits of credentials, with real mounts
// on test/rig. With VARVE_FAIRNESS=1, which 'make fairness' sets, they run long enough to measure, and print their figures.
package fairness
