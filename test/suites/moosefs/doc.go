// Package moosefs tests 'varve import' against the real MooseFS 3 or 4 whose programs are in the PATH. 'make
// test-import' runs it as root, in a network namespace of its own. Elsewhere its tests skip.
package moosefs
