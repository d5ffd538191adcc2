package httpguard

import (
	"errors"
	"log/slog"
	"net/http"
	"regexp"
	"strings"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
)

// keyOf returns the key of a request: the caller's scope and the ID that the client chose.
func (g *Guard) keyOf(r *http.Request) (dedup.Key, *problem) {
	sent := r.Header.Values(g.config.Header)
	if len(sent) == 0 {
		return dedup.Key{}, refuse(http.StatusBadRequest, "key_missing",
			"This request needs the header "+g.config.Header+" with a random key that stays the same on every try.")
	}
	id, readable := readKey(sent[0])
	if len(sent) > 1 || !readable {
		return dedup.Key{}, g.invalidKey(errNotOne)
	}
	if !g.config.PredictableKeys {
		if err := dedup.VetStrength(id); err != nil {
			return dedup.Key{}, g.invalidKey(err)
		}
	}
	scope, err := g.config.Scope(r)
	if err == nil && scope == "" {
		err = errNobody
	}
	if err != nil {
		return dedup.Key{}, g.unknownScope(r, err)
	}
	key, err := dedup.Key{Scope: dedup.ScopeOf(scope), ID: id}.Canonical()
	if wrong, ok := errors.AsType[*dedup.KeyError](err); ok && wrong.Field == "Scope" {
		return dedup.Key{}, g.unknownScope(r, err)
	} else if err != nil {
		return dedup.Key{}, g.invalidKey(err)
	}
	return key, nil
}

// errNobody is logged, and not sent to the client.
var errNobody = errors.New("Config.Scope returned an empty one: is the user authenticated before the guard?")

var errNotOne = &dedup.KeyError{Field: "ID", Fault: "is not one string of visible characters"}

// invalidKey tells the client what is wrong with its key.
func (g *Guard) invalidKey(err error) *problem {
	fault := "can't be used"
	if wrong, ok := errors.AsType[*dedup.KeyError](err); ok {
		fault = wrong.Fault
	}
	return refuse(http.StatusBadRequest, "key_invalid", "The key in the header "+g.config.Header+" "+fault+".")
}

func (g *Guard) unknownScope(r *http.Request, err error) *problem {
	g.tally.Log(r.Context(), g.config.Logger, slog.LevelWarn, "scope", "request has no scope for its key", "guard", g.config.Name, "reason", err)
	if dedup.ClassOf(err) == dedup.ClassInfrastructure {
		return g.problemOf(store.ErrUnavailable)
	}
	return refuse(http.StatusForbidden, "scope_unknown", "It is not known on whose behalf this request comes.")
}

// quotedItem matches an RFC 8941 string with parameters, which are not part of the key: "…";v=1.
var quotedItem = regexp.MustCompile(`^"((?:[^"\\]|\\.)*)"(?:; *[a-z*][a-z0-9_.*-]*(?:=(?:"(?:[^"\\]|\\.)*"|[^\s",;]+))?)*$`)

// readKey parses a key that is quoted, with \" and \\ escapes as in the IETF draft, or bare, as most clients send
// it. Both forms yield the same key. A bare key must not contain a comma, with which proxies join two headers.
func readKey(sent string) (id string, readable bool) {
	quoted := strings.HasPrefix(sent, `"`)
	if quoted {
		item := quotedItem.FindStringSubmatch(sent)
		if item == nil {
			return "", false
		}
		sent = item[1]
	}
	var text strings.Builder
	text.Grow(len(sent))
	for i := 0; i < len(sent); i++ {
		switch c := sent[i]; {
		case c < ' ' || c > '~', c == '"', !quoted && (c == ' ' || c == ','):
			return "", false
		case quoted && c == '\\':
			if i++; i == len(sent) || sent[i] != '"' && sent[i] != '\\' {
				return "", false
			}
		}
		text.WriteByte(sent[i])
	}
	return text.String(), true
}
