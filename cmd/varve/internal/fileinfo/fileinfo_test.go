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

func ExamplePrintRepair_stripe() {
	PrintRepair("f", &wire.RepairReply{Erased: 1, ZeroedBytes: 12288}, output.NumberFormat{Letter: 'n'})
	// Output:
	// f:
	//  chunks not changed:          0
	//  chunks erased:               1
	//  chunks repaired:             0
	//  of the erased chunks that were searched for readable blocks, 12288 bytes are lost and read as zeros
}

func ExamplePrintPaths() {
	PrintPaths("f", &wire.PathsReply{Paths: []string{"", "/a/f", "/two\nlines"}})
	// Output:
	// f:
	// /
	// /a/f
	// "/two\nlines"
}
