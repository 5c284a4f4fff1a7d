package main

import (
	"bytes"
	"cmp"
	"fmt"
	"go/ast"
	"go/format"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/varvefs/varve/conf"
	"github.com/varvefs/varve/fuse"
)

// TestReleasedInterfaces: what users, scripts and dashboards may rely on since a release is still there.
// testdata/released/NAME.txt has the list of each release; with VARVE_RELEASE=NAME this test writes it.
func TestReleasedInterfaces(t *testing.T) {
	have := interfaces(t)
	const dir = "testdata/released"
	if release := os.Getenv("VARVE_RELEASE"); release != "" {
		if err := os.WriteFile(filepath.Join(dir, release+".txt"), []byte(strings.Join(have, "\n")+"\n"), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	lists, err := filepath.Glob(filepath.Join(dir, "*.txt"))
	if err != nil || len(lists) == 0 {
		t.Fatalf("there is no list of a release: %v", err)
	}
	for _, list := range lists {
		text, err := os.ReadFile(list)
		if err != nil {
			t.Fatal(err)
		}
		for _, line := range strings.Split(strings.TrimSpace(string(text)), "\n") {
			if !slices.Contains(have, line) && !stillAccepted(line) && !internalMethod.MatchString(line) {
				t.Errorf("%s has been released (%s) and is gone or changed: scripts, settings, dashboards or programs of users break. "+
					"Keep the old form beside the new one", line, strings.TrimSuffix(filepath.Base(list), ".txt"))
			}
		}
	}
}

// movedTypes are types with JSON fields that no other module can import, by the names that the lists have for them.
var movedTypes = map[string]string{
	"master/internal/history.SyncArgs":      "master.pastArgs",
	"master/internal/history.SyncReply":     "master.pastReply",
	"cmd/varve/internal/attrs.FlagCounts":   "cmd/varve.flagCounts",
	"cmd/varve/internal/settings.RunningUp": "cmd/varve.runningUp",
	"cmd/varve/internal/up.addresses":       "cmd/varve.upPorts",
}

// internalMethod is one of a type that is not exported.
var internalMethod = regexp.MustCompile(`^Go \w+: func \((\w+ )?\*?[a-z]\w*\)`)

// stillAccepted says whether a mount option that help texts no longer show still works.
func stillAccepted(line string) bool {
	option, ok := strings.CutPrefix(line, "mount option ")
	if name, _, value := strings.Cut(option, "="); value {
		option = name + "=4"
	}
	_, err := fuse.ParseOptions(option)
	return ok && err == nil
}

// interfaces lists what has been promised by being there.
func interfaces(t *testing.T) []string {
	var all []string
	for _, name := range append([]string{"varve"}, linkNames()...) {
		all = append(all, commandLines(rootFor(name))...)
	}
	for _, s := range conf.Default().Settings("") {
		all = append(all, fmt.Sprintf("setting %s.%s, in the environment %s", s.Section, s.Key, s.Env()))
	}
	for _, line := range strings.Split(fuse.OptionsHelp(), "\n") {
		if words := strings.Fields(line); len(words) > 0 {
			all = append(all, "mount option "+words[0])
		}
	}
	all = append(all, sourceInterfaces(t)...)
	slices.Sort(all)
	return slices.Compact(all)
}

// commandLines lists a command, its flags, and the same of all below it.
func commandLines(c *cobra.Command) []string {
	all := []string{"command " + c.CommandPath()}
	c.Flags().VisitAll(func(f *pflag.Flag) {
		all = append(all, "flag "+c.CommandPath()+" --"+f.Name)
		if f.Shorthand != "" {
			all = append(all, "flag "+c.CommandPath()+" -"+f.Shorthand)
		}
	})
	for _, sub := range c.Commands() {
		all = append(all, commandLines(sub)...)
	}
	return all
}

var (
	metricName = regexp.MustCompile(`\bvarve_[a-z0-9_]*[a-z0-9]\b`)
	routeCall  = regexp.MustCompile(`^Handle(Func)?$`)

	// packageGroup is the part of an internal package's path that the lists of released interfaces leave out.
	packageGroup = regexp.MustCompile(`^internal/(mount|chunkd|data|security|net|sched|daemon)/`)
)

// sourceInterfaces finds in the source the names of metrics, routes and JSON fields, and the exported API of client and admin.
func sourceInterfaces(t *testing.T) []string {
	var all []string
	err := filepath.WalkDir("../..", func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if d.IsDir() && slices.Contains([]string{".git", "bin", "dist", "perf", "test", "packaging", "testdata"}, d.Name()) {
			return filepath.SkipDir
		}
		if !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
			return nil
		}
		fset := token.NewFileSet()
		file, err := parser.ParseFile(fset, path, nil, 0)
		if err != nil {
			return err
		}
		pkg := filepath.ToSlash(filepath.Dir(strings.TrimPrefix(filepath.ToSlash(path), "../../")))
		pkg = packageGroup.ReplaceAllString(pkg, "internal/")
		ast.Inspect(file, func(n ast.Node) bool {
			all = append(all, namesIn(pkg, n)...)
			return true
		})
		if pkg == "client" || pkg == "admin" {
			all = append(all, exported(fset, pkg, file)...)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return all
}

// namesIn lists what a piece of source gives a name to outside of the program.
func namesIn(pkg string, n ast.Node) []string {
	var all []string
	switch n := n.(type) {
	case *ast.BasicLit:
		for _, m := range metricName.FindAllString(n.Value, -1) {
			all = append(all, "metric "+m)
		}
	case *ast.CallExpr:
		if f, ok := n.Fun.(*ast.SelectorExpr); ok && routeCall.MatchString(f.Sel.Name) && len(n.Args) == 2 {
			if l, ok := n.Args[0].(*ast.BasicLit); ok {
				all = append(all, "route "+l.Value)
			}
		}
	case *ast.TypeSpec:
		s, ok := n.Type.(*ast.StructType)
		if !ok {
			return nil
		}
		typ := pkg + "." + n.Name.Name
		for _, f := range s.Fields.List {
			if f.Tag == nil {
				continue
			}
			tag, _ := strconv.Unquote(f.Tag.Value)
			if name, _, _ := strings.Cut(reflect.StructTag(tag).Get("json"), ","); name != "" && name != "-" {
				all = append(all, fmt.Sprintf("JSON field %s of %s", name, cmp.Or(movedTypes[typ], typ)))
			}
		}
	}
	return all
}

// exported lists what a file of a package exports, with its types.
func exported(fset *token.FileSet, pkg string, file *ast.File) []string {
	var all []string
	add := func(kind string, n ast.Node) {
		var b bytes.Buffer
		if err := format.Node(&b, fset, n); err != nil {
			panic(err)
		}
		all = append(all, "Go "+pkg+": "+kind+strings.Join(strings.Fields(b.String()), " "))
	}
	ast.FileExports(file)
	for _, d := range file.Decls {
		switch d := d.(type) {
		case *ast.FuncDecl:
			d.Body = nil
			add("", d)
		case *ast.GenDecl:
			for _, spec := range d.Specs {
				switch spec := spec.(type) {
				case *ast.TypeSpec:
					if spec.Assign.IsValid() {
						spec = &ast.TypeSpec{Name: spec.Name, Type: meaning(fset, file, spec.Type)}
					}
					s, ok := spec.Type.(*ast.StructType)
					if !ok {
						add("type ", spec)
						continue
					}
					all = append(all, "Go "+pkg+": type "+spec.Name.Name)
					for _, f := range s.Fields.List {
						for _, name := range f.Names {
							add(spec.Name.Name+"."+name.Name+" ", f.Type)
						}
					}
				case *ast.ValueSpec:
					for _, name := range spec.Names {
						add(d.Tok.String()+" ", name)
					}
				}
			}
		}
	}
	return all
}

// meaning finds what an alias stands for: package client exports types of the packages below it.
func meaning(fset *token.FileSet, file *ast.File, alias ast.Expr) ast.Expr {
	name, ok := alias.(*ast.SelectorExpr)
	if !ok {
		return alias
	}
	for _, spec := range file.Imports {
		path, _ := strconv.Unquote(spec.Path.Value)
		dir, ours := strings.CutPrefix(path, "github.com/varvefs/varve/")
		if !ours || filepath.Base(path) != name.X.(*ast.Ident).Name {
			continue
		}
		sources, _ := filepath.Glob(filepath.Join("../..", dir, "*.go"))
		for _, source := range sources {
			f, err := parser.ParseFile(fset, source, nil, 0)
			if err != nil {
				panic(err)
			}
			ast.FileExports(f)
			ast.Inspect(f, func(n ast.Node) bool {
				if spec, ok := n.(*ast.TypeSpec); ok && spec.Name.Name == name.Sel.Name {
					alias = spec.Type
				}
				return true
			})
		}
	}
	return alias
}
