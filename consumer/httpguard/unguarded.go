package httpguard

import (
	"net/http"

	"github.com/oncebox/oncebox/dedup"
)

// A request may run without a key: if Optional allows that, or if the guard does not apply to it.

// mayLackKey reports whether a request has no key, and needs none.
func (g *Guard) mayLackKey(r *http.Request) bool { return g.config.Optional && !g.hasKey(r) }

func (g *Guard) hasKey(r *http.Request) bool { return len(r.Header.Values(g.config.Header)) > 0 }

// onlyReads reports whether a request's method is safe, in the words of RFC 9110.
func onlyReads(r *http.Request) bool {
	return r.Method == http.MethodGet || r.Method == http.MethodHead || r.Method == http.MethodOptions || r.Method == http.MethodTrace
}

// pass serves a request without a record and without a transaction.
func (g *Guard) pass(w http.ResponseWriter, r *http.Request, next http.Handler, applies bool) {
	if applies {
		if refused := g.admitKeyless(r); refused != nil {
			refused.write(w)
			g.tell(r.Context(), Answered{How: refused.Code})
			return
		}
	}
	next.ServeHTTP(w, r)
}

// admitKeyless keeps a caller whom Scope refuses from getting in by leaving the key out. One without a name needs no scope.
func (g *Guard) admitKeyless(r *http.Request) *problem {
	if g.config.Mode == dedup.Observe {
		return nil
	}
	if _, err := g.config.Scope(r); err != nil {
		return g.unknownScope(r, err)
	}
	return nil
}

// admitUnguarded is for a request to which the guard does not apply, and that gets a transaction all the same. The program's own
// Applies may leave out a sign-in, which has no caller yet.
func (g *Guard) admitUnguarded(r *http.Request) *problem {
	if onlyReads(r) || g.chosen {
		return nil
	}
	return g.admitKeyless(r)
}
