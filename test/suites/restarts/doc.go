// Package restarts tests programs on two mounts whose workers are reloaded or killed again and again. It has nothing
// but tests. VARVE_RESTARTS says for how long each runs.
package restarts
