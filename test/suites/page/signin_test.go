package page

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/varvefs/varve/web"
	"github.com/varvefs/varve/wire"
)

// statusOnly is a fake master that answers only the request for the status.
type statusOnly struct{ status *wire.Status }

func (m statusOnly) Status() *wire.Status { return m.status }

func (statusOnly) Ask(context.Context, string, []byte) ([]byte, error) {
	return nil, errors.ErrUnsupported
}

// TestSignIn: the page asks for the token, and then shows the view that was asked for.
func TestSignIn(t *testing.T) {
	const secret = "a+token&with=signs%"
	token, err := web.ParseToken(secret)
	if err != nil {
		t.Fatal(err)
	}
	mux := http.NewServeMux()
	web.RegisterWithToken(mux, statusOnly{status(busy(3, 2))}, token, slog.New(slog.DiscardHandler))
	p := openAt(t, func(*tab) http.Handler { return mux }, "masters")
	p.see("Sign in", "master.http-token-file")
	p.do(chromedp.SendKeys("#token", "mistyped\r"))
	p.see("this is not the token")
	eval[string](p, "document.getElementById('token').value = ''")
	p.do(chromedp.SendKeys("#token", secret+"\r"))
	p.see("node1 leads")
	p.until("location.search + location.hash === '#masters' && document.cookie === ''")
	p.do(chromedp.Reload())
	p.see("node1 leads")
}
