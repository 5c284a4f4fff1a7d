package web

import (
	"crypto/hmac"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"strconv"
	"strings"
	"time"
	"unicode"
)

const (
	tokenLeast = 16 // characters
	tokenMost  = 512
	loginFor   = 30 * 24 * time.Hour // a browser that does not come back for so long must sign in again
	renewAfter = 24 * time.Hour      // a cookie of this age is replaced
)

// Token is the secret that opens the page and the API. It keeps digests, not the text.
type Token struct {
	digest [sha256.Size]byte // of the text
	key    []byte            // signs cookies
}

// ParseToken reads a token from the text of its file. Blanks and quotation marks around it do not count. No error
// repeats any of the text.
func ParseToken(text string) (*Token, error) {
	text = trimToken(text)
	switch {
	case text == "":
		return nil, errors.New("it is empty")
	case strings.ContainsFunc(text, unicode.IsSpace):
		return nil, errors.New("it has several words or lines, and a token is one word")
	case strings.ContainsFunc(text, func(r rune) bool { return r <= ' ' || r > '~' }):
		return nil, errors.New("it has characters that an HTTP header cannot carry; use those of ASCII")
	case len(text) < tokenLeast || len(text) > tokenMost:
		return nil, fmt.Errorf("it has %d characters, and a token has %d to %d", len(text), tokenLeast, tokenMost)
	}
	return &Token{digest: sha256.Sum256([]byte(text)), key: sign([]byte(text), "varve web cookie")}, nil
}

func trimToken(text string) string { return strings.Trim(strings.TrimSpace(text), `"'`) }

func sign(key []byte, text string) []byte {
	mac := hmac.New(sha256.New, key)
	mac.Write([]byte(text))
	return mac.Sum(nil)
}

// is compares in a time that depends neither on the token nor on its length.
func (t *Token) is(text string) bool {
	digest := sha256.Sum256([]byte(trimToken(text)))
	return subtle.ConstantTimeCompare(digest[:], t.digest[:]) == 1
}

// pass is the value of the cookie of a browser that has signed in at that second. Every master with the token takes it,
// so that it outlives restarts and failovers; another token voids it.
func (t *Token) pass(since int64) string {
	second := strconv.FormatInt(since, 10)
	return second + "." + hex.EncodeToString(sign(t.key, second))
}

// login admits those who know the token.
type login struct {
	token    *Token
	cookie   string // its name
	log      *slog.Logger
	now      func() time.Time
	failures failures
}

func newLogin(token *Token, log *slog.Logger) *login {
	// Browsers do not keep the cookies of a host's ports apart, and one host may show several clusters.
	suffix := sign(token.key, "name")
	return &login{token: token, cookie: "varve-" + hex.EncodeToString(suffix[:4]), log: log, now: time.Now}
}

// guard lets requests pass that have the token as a bearer's, or the cookie.
func (l *login) guard(next http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		scheme, text, _ := strings.Cut(r.Header.Get("Authorization"), " ")
		switch {
		case strings.EqualFold(scheme, "Bearer"): // other schemes are for a proxy in front
			if l.try(w, r, text) {
				next(w, r)
			}
		case l.signedIn(w, r):
			next(w, r)
		default:
			unauthorized(w, r, "this needs the token of master.http-token-file, as 'Authorization: Bearer TOKEN'")
		}
	}
}

// signedIn checks the cookie, and renews it: a page that stays open on a wall stays signed in.
func (l *login) signedIn(w http.ResponseWriter, r *http.Request) bool {
	for _, c := range r.CookiesNamed(l.cookie) {
		second, _, _ := strings.Cut(c.Value, ".")
		since, err := strconv.ParseInt(second, 10, 64)
		age := l.now().Sub(time.Unix(since, 0))
		if err != nil || age > loginFor || !hmac.Equal([]byte(c.Value), []byte(l.token.pass(since))) {
			continue
		}
		if age > renewAfter {
			l.admit(w, r)
		}
		return true
	}
	return false
}

// admit gives a browser its cookie.
func (l *login) admit(w http.ResponseWriter, r *http.Request) {
	http.SetCookie(w, &http.Cookie{
		Name: l.cookie, Value: l.token.pass(l.now().Unix()), Path: "/", MaxAge: int(loginFor.Seconds()),
		HttpOnly: true, SameSite: http.SameSiteStrictMode, Secure: r.Header.Get("X-Forwarded-Proto") == "https",
	})
}

// signIn takes the form of the page. The token is in the body; one in the address is not looked at.
func (l *login) signIn(w http.ResponseWriter, r *http.Request) {
	r.Body = http.MaxBytesReader(w, r.Body, 4*tokenMost)
	// A body that never comes must not keep its connection. Where there are no deadlines there is no connection.
	_ = http.NewResponseController(w).SetReadDeadline(time.Now().Add(askPatience))
	if l.try(w, r, r.PostFormValue("token")) {
		l.admit(w, r)
		w.WriteHeader(http.StatusNoContent)
	}
}

// try says whether text is the token; if not, it has answered. Who has failed too often does not learn which it is.
func (l *login) try(w http.ResponseWriter, r *http.Request, text string) bool {
	right := l.token.is(text)
	switch verdict := l.failures.judge(sourceOf(r.RemoteAddr), right, l.now()); {
	case verdict.wait > 0:
		seconds := strconv.Itoa(int((verdict.wait + time.Second - 1) / time.Second))
		w.Header().Set("Retry-After", seconds)
		fail(w, r, http.StatusTooManyRequests, "too many wrong tokens from this address; try again in "+seconds+" s")
		return false
	case verdict.report:
		l.log.Warn("a wrong token for the web page; further ones are not logged for a minute", "from", r.RemoteAddr)
	}
	if !right {
		unauthorized(w, r, "this is not the token")
	}
	return right
}

func unauthorized(w http.ResponseWriter, r *http.Request, sentence string) {
	w.Header().Set("WWW-Authenticate", `Bearer realm="varve"`)
	fail(w, r, http.StatusUnauthorized, sentence)
}
