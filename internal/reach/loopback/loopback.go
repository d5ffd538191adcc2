// Package loopback serves a handler to one browser on this machine. Listening on loopback is not authentication: other
// local users can connect, and so can any web page whose host name resolves to it.
package loopback

import (
	"context"
	"crypto/rand"
	"crypto/subtle"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"
	"time"
)

// Serve listens on 127.0.0.1 at port (0 for any), and calls tell with a single-use link. It returns nil when ctx ends.
func Serve(ctx context.Context, port uint16, next http.Handler, tell func(link string) error) error {
	listener, err := new(net.ListenConfig).Listen(ctx, "tcp", fmt.Sprint("127.0.0.1:", port))
	if err != nil {
		return err
	}
	defer listener.Close()
	g := &gate{next: next, folder: "/" + strings.ToLower(rand.Text()[:16]) + "/", token: rand.Text(), session: rand.Text()}
	if err := tell("http://" + listener.Addr().String() + g.folder + "?token=" + g.token); err != nil {
		return err
	}
	server := &http.Server{Handler: g, ReadTimeout: time.Minute}
	defer context.AfterFunc(ctx, func() { _ = server.Close() })() // Serve returns the error
	if err := server.Serve(listener); ctx.Err() == nil {
		return err
	}
	return nil
}

const cookieName = "oncebox"

// gate exchanges its token for a cookie once, and admits requests with that cookie.
type gate struct {
	next http.Handler
	// folder is random, since a browser sends a cookie to every port of a host, but only under its path.
	folder         string
	token, session string
	used           atomic.Bool
}

func (g *gate) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Cache-Control", "no-store")
	// Any port will do: a tunnel may have another.
	if !slices.Contains([]string{"127.0.0.1", "::1", "localhost"}, (&url.URL{Host: r.Host}).Hostname()) {
		http.Error(w, "This is served only as 127.0.0.1 or localhost.", http.StatusForbidden)
		return
	}
	known := slices.ContainsFunc(r.CookiesNamed(cookieName), func(one *http.Cookie) bool { return same(one.Value, g.session) })
	switch token := r.URL.Query().Get("token"); {
	case known && token == "":
		g.next.ServeHTTP(w, r)
	case known, r.Method == http.MethodGet && same(token, g.token) && g.used.CompareAndSwap(false, true):
		http.SetCookie(w, &http.Cookie{Name: cookieName, Value: g.session, Path: g.folder, HttpOnly: true, SameSite: http.SameSiteLaxMode})
		http.Redirect(w, r, g.folder, http.StatusSeeOther)
	default:
		http.Error(w, "Open the link that the command has printed. It works once, in one browser: for a new link, start the command again.", http.StatusForbidden)
	}
}

func same(a, b string) bool { return subtle.ConstantTimeCompare([]byte(a), []byte(b)) == 1 }
