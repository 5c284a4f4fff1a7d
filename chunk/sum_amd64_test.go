package chunk

import "testing"

func TestSumsWithoutFolding(t *testing.T) {
	defer func(was bool) { folds = was }(folds)
	folds = false
	TestSumsOfRuns(t)
}
