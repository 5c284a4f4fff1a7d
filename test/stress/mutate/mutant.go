package main

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// selector is the variable of the environment that switches a mutation on.
const selector = "VARVE_MUTANT"

// source is a file with the place of one mutation.
type source struct {
	text string
	file *ast.File
	at   int           // where the text begins that is replaced
	in   *ast.FuncDecl // whose body has that text
}

// locate finds the one place of a mutation in the tree at root.
func (m *mutation) locate(root string) (*source, error) {
	text, err := os.ReadFile(filepath.Join(root, m.file))
	if err != nil {
		return nil, err
	}
	s := &source{text: string(text)}
	if n := strings.Count(s.text, m.old); n != 1 {
		return nil, fmt.Errorf("%s: %q is %d times in %s, not once: the code has changed, change the mutation with it", m.name, m.old, n, m.file)
	}
	if s.file, err = parser.ParseFile(token.NewFileSet(), m.file, text, parser.SkipObjectResolution); err != nil {
		return nil, err
	}
	s.at = strings.Index(s.text, m.old)
	from, to := m.changed()
	for _, d := range s.file.Decls {
		if f, ok := d.(*ast.FuncDecl); ok && f.Body != nil && s.offset(f.Body.Lbrace) < s.at+from && s.at+to <= s.offset(f.Body.Rbrace) {
			s.in = f
			return s, nil
		}
	}
	return nil, fmt.Errorf("%s: it must change the body of one function", m.name)
}

// changed is the part of old that does not merely serve to find the place.
func (m *mutation) changed() (from, to int) {
	same := min(len(m.old), len(m.with))
	for from < same && m.old[from] == m.with[from] {
		from++
	}
	tail := 0
	for from+tail < same && m.old[len(m.old)-1-tail] == m.with[len(m.with)-1-tail] {
		tail++
	}
	return from, len(m.old) - tail
}

func (s *source) offset(p token.Pos) int { return int(p - s.file.FileStart) }

func (s *source) of(n ast.Node) string { return s.text[s.offset(n.Pos()):s.offset(n.End())] }

// branch is a statement for the start of the function: if the mutation is on, a mutated copy of the body runs instead.
func (s *source) branch(m *mutation) string {
	fields := s.in.Type.Params.List
	if s.in.Recv != nil {
		fields = slices.Concat(s.in.Recv.List, fields)
	}
	var params, args []string
	for _, field := range fields {
		kind := s.of(field.Type)
		if rest, variadic := strings.CutPrefix(kind, "..."); variadic {
			kind = "[]" + rest
		}
		for _, name := range field.Names {
			if name.Name != "_" {
				params, args = append(params, name.Name+" "+kind), append(args, name.Name)
			}
		}
	}
	mutated := strings.Replace(s.text, m.old, m.with, 1)
	resultsAndBody := mutated[s.offset(s.in.Type.Params.End()) : s.offset(s.in.End())+len(m.with)-len(m.old)]
	call := fmt.Sprintf("func(%s)%s(%s)", strings.Join(params, ", "), resultsAndBody, strings.Join(args, ", "))
	if s.in.Type.Results == nil {
		return fmt.Sprintf("if activeMutant == %q { %s; return };", m.name, call)
	}
	return fmt.Sprintf("if activeMutant == %q { return %s };", m.name, call)
}

// mutate returns the changed files of one program that has all mutations, among which the environment selects (mutant
// schemata). So the tests are compiled once instead of hundreds of times.
func mutate(list []aimed) (map[string]string, error) {
	files := map[string]string{}
	branches := map[string]map[int]string{} // by file and offset
	for _, m := range list {
		s, err := m.locate(".")
		if err != nil {
			return nil, err
		}
		if branches[m.file] == nil {
			branches[m.file], files[m.file] = map[int]string{}, s.text
		}
		branches[m.file][s.offset(s.in.Body.Lbrace)+1] += s.branch(&m.mutation)
		files[filepath.Join(filepath.Dir(m.file), "active_mutant.go")] = fmt.Sprintf(
			"package %s; import \"os\"; var activeMutant = os.Getenv(%q)", s.file.Name, selector)
	}
	for file, byOffset := range branches {
		for _, at := range slices.Backward(slices.Sorted(maps.Keys(byOffset))) {
			text := files[file]
			files[file] = text[:at] + byOffset[at] + text[at:]
		}
	}
	return files, nil
}
