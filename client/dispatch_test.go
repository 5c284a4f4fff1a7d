package client

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"path"
	"path/filepath"
	"strings"
	"testing"
)

// TestUnlockAssertsDispatch: an effect that was not dispatched is a bug, and Unlock does not make up for it.
func TestUnlockAssertsDispatch(t *testing.T) {
	n := newTable(&Client{}, 1).get(1)
	n.mu.Lock()
	n.file().Hardening(false) // asks to wake the waiters
	n.dispatch()
	n.mu.Unlock()

	n.mu.Lock()
	n.file().Hardening(false)
	defer func() {
		if recover() == nil {
			t.Error("the node was unlocked with an effect left")
		}
	}()
	n.mu.Unlock()
}

// TestEffectsAreDispatched follows every path through the source, also those that only a rare failure takes: between
// a call that may add to writeback.File.out and the next release of a nodeLock there must be a node.dispatch.
func TestEffectsAreDispatched(t *testing.T) {
	w := &flow{
		t: t, fset: token.NewFileSet(), bodies: map[types.Object]*ast.BlockStmt{}, exits: map[call]effects{},
		info: &types.Info{Defs: map[*ast.Ident]types.Object{}, Uses: map[*ast.Ident]types.Object{}},
	}
	w.writeback = w.load("writeback")
	client := w.load(".")
	for f := range w.bodies {
		if f.Pkg() == client {
			w.call(f, dispatched)
		}
	}
	if w.sources == 0 || w.releases == 0 {
		t.Errorf("%d sources of effects and %d releases of a node: the names have changed", w.sources, w.releases)
	}
}

// effects is what is known at a point of a function. Where paths meet, the greater value counts.
type effects uint8

const (
	unreachable effects = iota
	dispatched
	pending
)

type call struct {
	f     types.Object
	entry effects
}

// flow is an abstract interpreter of packages client and writeback.
type flow struct {
	t         *testing.T
	fset      *token.FileSet
	info      *types.Info
	writeback *types.Package
	bodies    map[types.Object]*ast.BlockStmt
	exits     map[call]effects
	trail     string // the calls from the function that has caused the pending effects

	sources, releases int
}

// frame is a function that is being followed.
type frame struct {
	exit     effects
	jumps    effects // at break and continue in the innermost loop
	deferred []*ast.CallExpr
}

// Import implements types.Importer. Packages other than writeback stay empty, which leaves their uses unresolved.
func (w *flow) Import(name string) (*types.Package, error) {
	if path.Base(name) == "writeback" {
		return w.writeback, nil
	}
	p := types.NewPackage(name, path.Base(name))
	p.MarkComplete()
	return p, nil
}

func (w *flow) load(dir string) *types.Package {
	names, _ := filepath.Glob(filepath.Join(dir, "*.go"))
	var files []*ast.File
	for _, name := range names {
		if strings.HasSuffix(name, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(w.fset, name, nil, 0)
		if err != nil {
			w.t.Fatal(err)
		}
		files = append(files, file)
	}
	p, _ := (&types.Config{Importer: w, Error: func(error) {}}).Check(dir, w.fset, files, w.info)
	for _, file := range files {
		for _, d := range file.Decls {
			if f, ok := d.(*ast.FuncDecl); ok {
				w.bodies[w.info.Defs[f.Name]] = f.Body
			}
		}
	}
	return p
}

// call follows a declared function. Calls with effects pending are followed each time, to report each culprit.
func (w *flow) call(f types.Object, e effects) effects {
	key, outer := call{f, e}, w.trail
	if exit, ok := w.exits[key]; ok {
		return exit
	}
	if w.trail = f.Name(); e == pending {
		w.trail = outer + " > " + f.Name()
		defer delete(w.exits, key)
	}
	w.exits[key] = e // for recursion
	w.exits[key] = w.function(w.bodies[f], e)
	w.trail = outer
	return w.exits[key]
}

func (w *flow) function(body *ast.BlockStmt, e effects) effects {
	var f frame
	w.walk(&f, &ast.ReturnStmt{}, w.walk(&f, body, e))
	return f.exit
}

// walk returns the state behind n, from the state before it.
func (w *flow) walk(f *frame, n ast.Node, e effects) effects {
	if n == nil || e == unreachable {
		return e
	}
	switch n := n.(type) {
	case *ast.IfStmt:
		e = w.walk(f, n.Cond, w.walk(f, n.Init, e))
		return max(w.walk(f, n.Body, e), w.walk(f, n.Else, e))
	case *ast.ForStmt:
		return w.loop(f, n.Cond, n.Body, n.Post, w.walk(f, n.Init, e))
	case *ast.RangeStmt:
		return w.loop(f, n.X, n.Body, nil, e)
	case *ast.BranchStmt:
		f.jumps = max(f.jumps, e)
		return e
	case *ast.DeferStmt:
		f.deferred = append(f.deferred, n.Call)
		return e
	case *ast.ReturnStmt:
		e = w.children(f, n, e)
		for i := len(f.deferred) - 1; i >= 0; i-- {
			e = w.walk(f, f.deferred[i], e)
		}
		f.exit = max(f.exit, e)
		return unreachable
	case *ast.SwitchStmt:
		e = w.walk(f, n.Tag, w.walk(f, n.Init, e))
		exit := unreachable
		for _, s := range n.Body.List {
			for _, cond := range s.(*ast.CaseClause).List {
				e = w.walk(f, cond, e)
			}
			exit = max(exit, w.walk(f, &ast.BlockStmt{List: s.(*ast.CaseClause).Body}, e))
		}
		return max(exit, e)
	case *ast.CaseClause, *ast.CommClause: // may be skipped
		return max(e, w.children(f, n, e))
	case *ast.FuncLit: // may be called here, or never
		return max(e, w.function(n.Body, e))
	case *ast.CallExpr:
		return w.apply(n, w.children(f, n, e))
	}
	return w.children(f, n, e)
}

func (w *flow) children(f *frame, parent ast.Node, e effects) effects {
	ast.Inspect(parent, func(n ast.Node) bool {
		if n != parent {
			e = w.walk(f, n, e)
		}
		return n == parent
	})
	return e
}

func (w *flow) loop(f *frame, cond, body, post ast.Node, e effects) (exit effects) {
	outer := f.jumps
	f.jumps = unreachable
	for range 2 {
		e = w.walk(f, cond, e)
		exit = max(exit, e)
		e = w.walk(f, body, e)
		e = w.walk(f, post, max(e, f.jumps))
	}
	exit, f.jumps = max(exit, f.jumps), outer
	return exit
}

// apply is the effect of one call, whose arguments were evaluated.
func (w *flow) apply(c *ast.CallExpr, e effects) effects {
	var callee types.Object
	switch fun := c.Fun.(type) {
	case *ast.Ident:
		if fun.Name == "append" && w.typeOf(c.Args[0]) == "[]writeback.Effect" {
			w.sources++
			return pending
		}
		callee = w.info.Uses[fun]
	case *ast.SelectorExpr:
		locks := w.typeOf(fun.X) == "client.nodeLock"
		switch name := fun.Sel.Name; {
		case name == "dispatch", locks && name == "Lock":
			return dispatched
		case locks, name == "Wait" && strings.HasSuffix(types.ExprString(fun.X), "n.cond"):
			if w.releases++; e == pending {
				w.t.Errorf("%s: %s without dispatch, in %s", w.fset.Position(c.Pos()), name, w.trail)
			}
			return dispatched
		}
		callee = w.info.Uses[fun.Sel]
	}
	if w.bodies[callee] == nil || e == unreachable {
		return e
	}
	return w.call(callee, e)
}

// typeOf names the type of a field that e selects.
func (w *flow) typeOf(e ast.Expr) string {
	if s, ok := e.(*ast.SelectorExpr); ok && w.info.Uses[s.Sel] != nil {
		return types.TypeString(w.info.Uses[s.Sel].Type(), (*types.Package).Name)
	}
	return ""
}
