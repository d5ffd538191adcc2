package fakeprovider

import (
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
)

// maxRequestBytes is more than any test sends.
const maxRequestBytes = 16 << 20

// request is what the fake reads in a request.
type request struct {
	key, scope        string // scope is where the key counts
	intent, reference string
	amount            int
	digest            [sha256.Size]byte
}

func (s *Server) read(r *http.Request) (request, error) {
	body, err := io.ReadAll(io.LimitReader(r.Body, maxRequestBytes))
	if err != nil {
		return request{}, fmt.Errorf("read request: %w", err)
	}
	fields := fieldsOf(r.Header.Get("Content-Type"), body)
	asked := request{
		key:       r.Header.Get(s.profile.Header),
		intent:    cmp.Or(r.Header.Get(IntentHeader), fields["intent"], fields["metadata[intent]"], fields["metadata[order_id]"]),
		reference: cmp.Or(fields["reference"], fields["EndToEndId"], fields["metadata[reference]"]),
		digest:    sha256.Sum256([]byte(r.URL.Path + "\n" + string(body))),
	}
	asked.amount, _ = strconv.Atoi(fields["amount"]) // not every test has one
	if field := cmp.Or(s.dialect.field, s.profile.Field); field != "" {
		asked.key = fields[field]
	}
	if slices.ContainsFunc(s.dialect.ignores, func(end string) bool { return strings.HasSuffix(r.URL.Path, end) }) {
		asked.key = ""
	}
	asked.scope = asked.key
	if s.dialect.perPath {
		asked.scope = r.URL.Path + " " + asked.key
	}
	return asked, nil
}

// fieldsOf are the texts and numbers in a form or a JSON document, by their own names wherever they are.
func fieldsOf(contentType string, body []byte) map[string]string {
	fields := make(map[string]string)
	if strings.HasPrefix(contentType, "application/x-www-form-urlencoded") {
		form, _ := url.ParseQuery(string(body))
		for name := range form {
			fields[name] = form.Get(name)
		}
		return fields
	}
	var document any
	_ = json.Unmarshal(body, &document)
	collect(document, fields)
	return fields
}

func collect(document any, into map[string]string) {
	members, _ := document.(map[string]any)
	for name, member := range members {
		switch value := member.(type) {
		case string:
			into[name] = value
		case float64:
			into[name] = strconv.FormatFloat(value, 'f', -1, 64)
		}
		collect(member, into)
	}
}
