// Package fairness tests how much one mount can slow another down, and the rate limits of credentials, with real mounts
// on test/rig. With VARVE_FAIRNESS=1, which 'make fairness' sets, they run long enough to measure, and print their
// figures.
package fairness
