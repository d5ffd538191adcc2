package httpguard

import (
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
)

// omittedHeaders returns the headers that are never stored: cookies, which are session secrets, hop-by-hop headers,
// Date, and a ReplayedHeader that the handler may have copied from a provider's response.
func omittedHeaders(more []string) map[string]bool {
	omitted := map[string]bool{
		"Set-Cookie": true, "Date": true, ReplayedHeader: true,
		"Connection": true, "Keep-Alive": true, "Proxy-Connection": true, "Transfer-Encoding": true, "Upgrade": true,
	}
	for _, name := range more {
		omitted[http.CanonicalHeaderKey(name)] = true
	}
	return omitted
}

// codeNoAnswer reports a handler that has written nothing.
const codeNoAnswer = "no_answer"

// finish is called when the handler has returned. Trailers, which it may have set last, go into
// the header under [http.TrailerPrefix], by which net/http knows them.
func (m *recording) finish() {
	if m.code == 0 { // net/http would take it for a success
		refuse(http.StatusInternalServerError, codeNoAnswer, "The handler of this request has written no answer.").write(m)
	}
	for _, names := range m.final.Values("Trailer") {
		for name := range strings.SplitSeq(names, ",") {
			name = http.CanonicalHeaderKey(strings.TrimSpace(name))
			m.final[http.TrailerPrefix+name] = m.header[name]
		}
	}
	for name, values := range m.header {
		if strings.HasPrefix(name, http.TrailerPrefix) {
			m.final[name] = values
		}
	}
}

// answer returns the response to store: the status, the body, and the headers that the handler set.
func (m *recording) answer(omitted map[string]bool) store.Answer {
	if m.left() {
		m.sent.Write(m.held)
		return store.Answer{Code: m.code, Omitted: store.OmittedSize, Digest: m.sent.Sum(nil)}
	}
	kept := maps.Clone(m.final)
	maps.DeleteFunc(kept, func(name string, values []string) bool {
		return omitted[name] || slices.Equal(values, m.before[name])
	})
	return store.Answer{Code: m.code, Header: kept, Body: m.held}
}

// failed is the error for an unsuccessful status.
type failed int

func (f failed) Error() string { return fmt.Sprintf("handler answered %d", int(f)) }

// meaning classifies a status for the record. nil means that the request has taken effect.
func (g *Guard) meaning(code int) error {
	switch {
	case slices.Contains(g.config.NoEffect, code):
		return dedup.NoEffect(failed(code))
	case code >= 500, code == 0:
		return failed(code)
	case code >= 400:
		return dedup.Permanent(failed(code))
	}
	return nil
}

// final reports whether meaning ends the intent. The client may see such a response only after it is recorded.
func final(meaning error) bool {
	return meaning == nil || dedup.ClassOf(meaning) == dedup.ClassPermanent
}
