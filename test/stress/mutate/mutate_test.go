package main

import (
	"os"
	"strings"
	"testing"
)

// TestMutationsApply: each mutation has a name of its own, and its place in the code as it is now.
func TestMutationsApply(t *testing.T) {
	names := map[string]bool{}
	for _, m := range all() {
		if _, err := m.locate("../../.."); err != nil || names[m.name] {
			t.Errorf("%s: %v; the name is taken: %v", m.name, err, names[m.name])
		}
		names[m.name] = true
	}
}

func TestVerdicts(t *testing.T) {
	t.Chdir(t.TempDir())
	for name, text := range map[string]string{
		"go.mod": "module m\ngo 1.27",
		"m.go":   "package m; const base = 1; func sum(_ bool, l ...int) (n int) { for _, x := range l { n += x }; return n + base }",
		"m_test.go": `package m; import "testing"; func TestBroken(t *testing.T) { t.Fail() }
			func TestSum(t *testing.T) { if sum(true, 2, 3) != 6 { t.Fail() } }`,
	} {
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	sum := [][]string{quick(".", "Sum")}
	list := []aimed{ // with the verdict in place of the reason
		{mutation{"body", "TestSum", "m.go", "n += x", "n -= x"}, sum},
		{mutation{"equivalent", "its tests pass", "m.go", "n + base", "base + n"}, sum},
		{mutation{"unrelated", "without it", "m.go", "n + base", "n"}, [][]string{quick(".", "Broken")}},
	}
	files, err := mutate(list)
	if err != nil {
		t.Fatal(err)
	}
	tester, err := newTester(t.TempDir(), files)
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range list {
		by, err := tester.try(t.Context(), &m)
		if err == nil && by != m.why || err != nil && (m.why == "TestSum" || !strings.Contains(err.Error(), m.why)) {
			t.Errorf("%s: %q, %v; want %s", m.name, by, err, m.why)
		}
	}
}
