package web

import (
	"bytes"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"
)

const secret = "0123456789-a-token"

// guarded is a master's port that asks for a token, with a clock that the test moves.
type guarded struct {
	mux *http.ServeMux
	now time.Time
	log bytes.Buffer
}

func newGuarded(t *testing.T, text string) *guarded {
	t.Helper()
	token, err := ParseToken(text)
	if err != nil {
		t.Fatal(err)
	}
	g := &guarded{mux: http.NewServeMux(), now: time.Unix(1e9, 0)}
	m := &fakeMaster{hold: make(chan struct{})}
	close(m.hold)
	l := newLogin(token, slog.New(slog.NewTextHandler(&g.log, nil)))
	l.now = func() time.Time { return g.now }
	l.register(g.mux, m)
	return g
}

func (g *guarded) serve(r *http.Request) *httptest.ResponseRecorder {
	w := httptest.NewRecorder()
	g.mux.ServeHTTP(w, r)
	return w
}

func (g *guarded) get(path, header, value string) *httptest.ResponseRecorder {
	r := httptest.NewRequest(http.MethodGet, path, nil)
	r.Header.Set(header, value)
	return g.serve(r)
}

func (g *guarded) signIn(from, query, body string) *httptest.ResponseRecorder {
	r := httptest.NewRequest(http.MethodPost, "/api/login"+query, strings.NewReader(body))
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	r.RemoteAddr = from
	return g.serve(r)
}

// cookieOf is the cookie that an answer sets, as the browser sends it back.
func cookieOf(t *testing.T, w *httptest.ResponseRecorder) string {
	t.Helper()
	c, err := http.ParseSetCookie(w.Header().Get("Set-Cookie"))
	if err != nil || !c.HttpOnly || c.SameSite != http.SameSiteStrictMode || strings.Contains(c.Raw, secret) {
		t.Fatalf("%d with the cookie %v: %v", w.Code, c, err)
	}
	return c.Name + "=" + c.Value
}

// TestBearer: every address of the API wants the token, and takes it from the header only.
func TestBearer(t *testing.T) {
	for name := range questions {
		g, path := newGuarded(t, secret), "/api/"+name
		for header, want := range map[string]int{
			"": 401, "Bearer": 401, "Bearer " + secret[1:]: 401, "Bearer " + secret + "x": 401, "Basic " + secret: 401,
			"Bearer " + secret: 200, "bearer  " + secret: 200,
		} {
			if w := g.get(path, "Authorization", header); w.Code != want {
				t.Errorf("%s with %q: %d, %.80s", path, header, w.Code, w.Body)
			}
		}
		w := g.get(path+"?token="+secret, "Accept", "*/*")
		if w.Code != 401 || w.Header().Get("WWW-Authenticate") == "" {
			t.Errorf("%s with the token in the address: %d, %v", path, w.Code, w.Header())
		}
	}
}

// TestCookie: a browser stays signed in at every master with the token, as long as it keeps coming.
func TestCookie(t *testing.T) {
	g := newGuarded(t, secret)
	for query, body := range map[string]string{"": "token=wrong", "?token=" + secret: ""} {
		if w := g.signIn("192.0.2.1:1", query, body); w.Code != 401 || w.Header().Get("Set-Cookie") != "" {
			t.Errorf("%q, %q: %d, %v", query, body, w.Code, w.Header())
		}
	}
	cookie := cookieOf(t, g.signIn("192.0.2.1:1", "", "token="+secret))
	want := func(what string, g *guarded, cookie string, code int) *httptest.ResponseRecorder {
		t.Helper()
		w := g.get("/api/status", "Cookie", cookie)
		if w.Code != code {
			t.Errorf("%s: %d", what, w.Code)
		}
		return w
	}
	want("the same master", g, cookie, 200)
	want("another master", newGuarded(t, secret), cookie, 200)
	want("a new token", newGuarded(t, secret+"2"), cookie, 401)
	want("a changed time", g, strings.Replace(cookie, "=10", "=20", 1), 401)
	g.now = g.now.Add(loginFor)
	renewed := cookieOf(t, want("on the last day", g, cookie, 200))
	g.now = g.now.Add(time.Second)
	want("too late", g, cookie, 401)
	want("renewed", g, renewed, 200)
}

// TestWrongTokensAreBounded in number, in the log and in memory, and lock out nobody else.
func TestWrongTokensAreBounded(t *testing.T) {
	g := newGuarded(t, secret)
	cookie := cookieOf(t, g.signIn("192.0.2.1:1", "", "token="+secret))
	for i := range failuresMost {
		for _, from := range []string{fmt.Sprintf("192.0.2.1:%d", i), fmt.Sprintf("[2001:db8::%d]:1", i)} {
			if w := g.signIn(from, "", "token=mistyped"); w.Code != 401 {
				t.Fatalf("%s: %d", from, w.Code)
			}
		}
	}
	for from, want := range map[string]int{"192.0.2.1:99": 429, "[2001:db8::99]:1": 429, "192.0.2.2:1": 204} {
		w := g.signIn(from, "", "token="+secret)
		if w.Code != want || want == 429 && w.Header().Get("Retry-After") != "60" {
			t.Errorf("the token from %s: %d, %v", from, w.Code, w.Header())
		}
	}
	if w := g.get("/api/status", "Cookie", cookie); w.Code != 200 { // from 192.0.2.1
		t.Errorf("a browser that was signed in: %d", w.Code)
	}
	if text := g.log.String(); strings.Count(text, "\n") != 1 || strings.Contains(text, "mistyped") {
		t.Errorf("the log:\n%s", text)
	}
	g.now = g.now.Add(failuresFor)
	cookieOf(t, g.signIn("192.0.2.1:1", "", "token="+secret))

	var f failures
	for i := range 2 * sourcesMost {
		f.judge(sourceOf(fmt.Sprintf("10.0.%d.%d:1", i/256, i%256)), false, g.now)
	}
	if len(f.bySource) != sourcesMost+1 {
		t.Errorf("%d sources are kept", len(f.bySource))
	}
}
