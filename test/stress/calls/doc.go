// Package calls is the table of the system calls that read or change a file. test/stress/torment and test/stress/linear
// draw from it. They depend only on each row's [Effect], so both test a new row in table.go without further changes.
//
// A row is named EFFECT/CALL/DESCRIPTOR, such as append/writev-512/F_SETFL=O_APPEND. A [Selection] has the rows of a
// run, and counts their calls; any goroutine may use it. A [File] belongs to one goroutine. The only lock is that of a
// pool of kernel queues, under which no other is taken.
package calls
