package fileinfo

import (
	"github.com/varvefs/varve/cmd/varve/internal/output"
	"github.com/varvefs/varve/wire"
)

func ExamplePrintRepair() {
	PrintRepair("f", &wire.RepairReply{Unchanged: 12, Erased: 1}, output.NumberFormat{Letter: 'n'})
	// Output:
	// f:
	//  chunks not changed:         12
	//  chunks erased:               1
	//  chunks repaired:             0
}

func ExamplePrintPaths() {
	PrintPaths("f", &wire.PathsReply{Paths: []string{"", "/a/f", "/two\nlines"}})
	// Output:
	// f:
	// /
	// /a/f
	// "/two\nlines"
}
