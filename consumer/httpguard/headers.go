package httpguard

import (
	"iter"
	"net/http"
	"strings"
)

// omittedHeaders returns the canonical names of the headers that are never stored: cookies and credentials, hop-by-hop
// headers, Date, and a ReplayedHeader that the handler may have copied from a provider's response.
func omittedHeaders(more []string) map[string]bool {
	omitted := map[string]bool{
		"Set-Cookie": true, "Set-Cookie2": true, "Cookie": true, "Authorization": true, "Authentication-Info": true,
		"Proxy-Authenticate": true, "Proxy-Authorization": true, "Proxy-Authentication-Info": true,
		"Connection": true, "Keep-Alive": true, "Proxy-Connection": true, "Te": true, "Transfer-Encoding": true, "Upgrade": true,
		"Date": true, ReplayedHeader: true,
	}
	for _, name := range more {
		omitted[http.CanonicalHeaderKey(name)] = true
	}
	return omitted
}

// storable yields the headers and trailers that are neither omitted nor named by Connection, however they are spelled.
func storable(header http.Header, omitted map[string]bool) iter.Seq2[string, []string] {
	return func(yield func(string, []string) bool) {
		ofThisHop := make(map[string]bool)
		for name, values := range header {
			if strings.EqualFold(name, "Connection") {
				for listed := range namesIn(values) {
					ofThisHop[listed] = true
				}
			}
		}
		for name, values := range header {
			canonical := http.CanonicalHeaderKey(strings.TrimPrefix(name, http.TrailerPrefix))
			if !omitted[canonical] && !ofThisHop[canonical] && !yield(name, values) {
				return
			}
		}
	}
}

// isAboutBody reports whether a header or trailer would be wrong for another body.
func isAboutBody(name string) bool {
	switch http.CanonicalHeaderKey(name) {
	case "Content-Type", "Content-Length", "Content-Encoding", "Content-Language", "Content-Range", "Content-Disposition",
		"Content-Digest", "Repr-Digest", "Digest", "Content-Md5", "Cache-Control", "Trailer":
		return true
	}
	return strings.HasPrefix(name, http.TrailerPrefix)
}

// namesIn yields the canonical names in the values of a header such as Trailer.
func namesIn(values []string) iter.Seq[string] {
	return func(yield func(string) bool) {
		for _, names := range values {
			for name := range strings.SplitSeq(names, ",") {
				if !yield(http.CanonicalHeaderKey(strings.TrimSpace(name))) {
					return
				}
			}
		}
	}
}

// copyTrailers copies the trailers of from, under [http.TrailerPrefix], by which net/http knows them.
func copyTrailers(to, from http.Header) {
	for name, values := range from {
		if strings.HasPrefix(name, http.TrailerPrefix) {
			to[name] = values
		}
	}
}

// writeHeader sends the header of a recorded response. Its trailers are under [http.TrailerPrefix], so net/http must
// not also take them from the headers of the same names.
func writeHeader(w http.ResponseWriter, code int) {
	w.WriteHeader(code)
	header := w.Header()
	for name := range namesIn(header["Trailer"]) {
		delete(header, name)
	}
}
