package httpguard

import (
	"cmp"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/engine"
	"github.com/oncebox/oncebox/store"
)

// codeNoAnswer reports a handler that has written nothing.
const codeNoAnswer = "no_answer"

// finish is called when the handler has returned. Trailers, which it may have set last, go into
// the header under [http.TrailerPrefix], by which net/http knows them.
func (m *recording) finish() {
	if m.silent = m.code == 0; m.silent { // net/http would take it for a success
		replace(m.header, m.before)
		refuse(http.StatusInternalServerError, codeNoAnswer, "The handler of this request has written no answer.").write(m)
	}
	for name := range namesIn(m.final["Trailer"]) {
		if values := m.header[name]; len(values) > 0 {
			m.final[http.TrailerPrefix+name] = values
		}
	}
	copyTrailers(m.final, m.header)
	m.broken = m.broken || m.whole && m.room > 0 && hasBody(m.code) && m.request.Method != http.MethodHead // the client would wait for the rest
}

// answer returns the response to store: the status, the body, and the headers that the handler set. A header without
// values is among them, since it keeps the server from adding its own.
func (m *recording) answer(omitted map[string]bool) store.Answer {
	kept := make(http.Header, len(m.final))
	for name, values := range storable(m.final, omitted) {
		if before, set := m.before[name]; !set || !slices.Equal(values, before) {
			kept[name] = values
		}
	}
	if m.dropped != nil {
		m.dropped.Write(m.held)
		return store.Answer{Code: m.code, Header: kept, Omitted: store.OmittedSize, Digest: m.dropped.Sum(nil)}
	}
	return store.Answer{Code: m.code, Header: kept, Body: m.held}
}

// keepingHeaders is for an answer of more than limit bytes, of which a store would keep only the status. In place of its body it
// puts the problem that a retry gets, so that headers such as Location are stored too, as many as fit. Any other answer stays as it is.
func keepingHeaders(answer store.Answer, limit int) store.Answer {
	if answer.Omitted == "" && engine.AnswerBytes(answer) <= limit {
		return answer
	}
	header := maps.Clone(http.Header(answer.Header))
	maps.DeleteFunc(header, func(name string, _ []string) bool { return isAboutBody(name) })
	own := slices.SortedFunc(maps.Keys(header), func(a, b string) int {
		return cmp.Or(cmp.Compare(burdenOf(b, header[b]), burdenOf(a, header[a])), cmp.Compare(a, b))
	})
	short := store.Answer{Code: answer.Code, Header: header, Body: notKept(answer.Code).render(header)}
	for _, name := range own {
		if engine.AnswerBytes(short) <= limit {
			return short
		}
		delete(header, name)
	}
	return answer
}

// burdenOf says which header gives way first: the largest, but Location last.
func burdenOf(name string, values []string) (bytes int) {
	if strings.EqualFold(name, "Location") {
		return -1
	}
	for _, value := range values {
		bytes += len(name) + len(value)
	}
	return bytes
}

// failed is the error for an unsuccessful status.
type failed int

func (f failed) Error() string { return fmt.Sprintf("handler answered %d", int(f)) }

// meaningOf classifies an answer by its status, unless something else says that it has failed.
func (g *Guard) meaningOf(m *recording) error {
	own := g.meaning(m.code)
	if !final(own) {
		return own
	}
	if told := m.told.Load(); told != 0 {
		return g.meaning(int(told))
	}
	if m.code == statusCanceled && m.whole {
		return failed(m.code)
	}
	if m.code != http.StatusOK {
		return own
	}
	status, doubt := m.statusWithin()
	if doubt != "" {
		g.tally.Log(m.request.Context(), g.config.Logger, slog.LevelWarn, doubt, "an answer that may be a failure counts as a success",
			"guard", g.config.Name, "why", doubt, "next", "if its writes are not to commit, call httpguard.Fail")
	}
	return g.meaning(status)
}

// meaning classifies a status for the record. nil means that the request has taken effect.
func (g *Guard) meaning(code int) error {
	switch {
	case slices.Contains(g.config.NoEffect, code):
		return dedup.NoEffect(failed(code))
	case code >= 500:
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
