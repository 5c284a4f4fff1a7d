package state

import (
	"slices"
	"testing"

	"github.com/varvefs/varve/internal/security/auth"
	"github.com/varvefs/varve/internal/security/exports"
)

// admit adds a credential for a directory, and returns a session of it.
func (c *scene) admit(id byte, dir string) uint64 {
	c.do(&AddCredential{Name: string(id), Key: auth.PublicKey{id}, Rule: auth.Rule{Root: c.at(dir)}})
	return c.do(&ConfinedOpen{Key: auth.PublicKey{id}, Root: c.at(dir)}).Session
}

func (c *scene) sees(session uint64, dir string, want ...string) {
	c.t.Helper()
	for _, t := range []Trash{c.kept.Trash(), loaded(c.t, saved(c.t, c.kept)).Trash()} {
		got := slices.DeleteFunc(c.names(dir), func(name string) bool { return t.Hides(t.ViewOf(session), c.at(dir+"/"+name)) })
		if !slices.Equal(got, want) {
			c.t.Fatalf("session %d sees %q in %s, want %q", session, got, dir, want)
		}
	}
}

func TestTrashViews(t *testing.T) {
	c := newScene(t, true)
	c.make("/org/", "/org/film/", "/org/d/", "/org/old", "/org/d/1", "/org/d/2", "/org/d/3")
	org := c.admit('o', "/org")
	c.rm("/org/old")
	c.do(&SeparateTrash{})
	film, late := c.admit('f', "/org/film"), c.admit('l', "/org")
	c.sees(org, "~/org", "old")
	c.sees(late, "~/org")

	c.rm("/org/d/1")
	c.mv("/org/d", "/org/film/d")
	c.rm("/org/film/d/2")
	c.sees(org, "~/org/film/d", "1", "2")
	c.sees(film, "~/org/film/d", "2")

	c.do(&SetRule{Name: "o", Rule: auth.Rule{Root: c.at("/org"), ReadOnly: true}})
	c.do(&SetRule{Name: "f", Rule: auth.Rule{Root: c.at("/org")}})
	c.rm("/org/film/d/3")
	c.sees(org, "~/org/film/d", "1", "2", "3")
	c.sees(film, "~/org/film/d", "3")
}

// A mount under the exports has the rights of its line, however new its key is.
func TestTrashViewOfAnExport(t *testing.T) {
	c := newScene(t, true)
	c.do(&SeparateTrash{})
	c.make("/home/", "/home/u/", "/home/u/before", "/home/u/after")
	c.rm("/home/u/before")
	c.do(&LoadExports{exports.Table{{Number: 1, Path: "/home"}}})
	c.rm("/home/u/after")
	c.do(&LoadExports{exports.Table{{Number: 2, Path: "/home"}}})
	c.do(&Enrol{Key: auth.PublicKey{1}, Root: c.at("/home")})
	c.sees(c.do(&ConfinedOpen{Key: auth.PublicKey{1}, Root: c.at("/home")}).Session, "~/home/u", "after")
}
