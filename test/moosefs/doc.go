// Package moosefs tests 'varve import' against a real MooseFS 3, whose packages must be installed. 'make test-import'
// runs it as root, in a network namespace of its own. Elsewhere its tests skip.
package moosefs
