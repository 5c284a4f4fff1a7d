package output

import (
	"fmt"
	"strings"
	"testing"
)

func TestTableWithNameThatIsNotUTF8(t *testing.T) {
	var out strings.Builder
	table := Table(&out)
	fmt.Fprintf(table, "%s\t1\nlong\t2\n", Printable("a\xff"))
	if err := table.Flush(); err != nil || out.String() != "a\xff    1\nlong  2\n" {
		t.Errorf("got %q, %v", out.String(), err)
	}
}
