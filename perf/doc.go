// Package perf measures: bounded workloads on the engine, on a segment store,
// on any mounted directory and on several hosts, with fio beside them where it is installed.
// 'varve perf' and the commands below this directory call it. It owns the directory it is given for the time of
// a run and removes what it made.
package perf
