package webhook

import (
	"errors"
	"mime"
	"net/http"
	"net/url"
	"strings"
)

// CloudEvents returns a Sender for CloudEvents 1.0 over HTTP, in structured, binary or batch mode. Each request
// must carry secret. An event is identified by its source and id. Retry periods vary: set Resends if you know your
// sender's.
//
// Events are stored so that consumer.CloudEvent finds their attributes; in binary mode, as headers ("ce-type").
//
// A validation request with OPTIONS, as Azure Event Grid sends, is granted with no rate limit. A bearer token for
// the Authorization header is also accepted in the query parameter access_token.
func CloudEvents(secret Token) Sender {
	return Sender{
		Name: "cloudevents", Signature: orAccessToken(secret), Events: ReaderFunc(readCloudEvents),
		Challenge: Challenge{Method: http.MethodOptions, Header: allowOrigin},

		MaxBodyBytes: 2 << 20, // a batch of Event Grid has up to 1 MiB
	}
}

func orAccessToken(secret Token) Verifier {
	inQuery := Token{Query: "access_token"}
	for _, value := range secret.Values {
		if token := bearerToken(trimmed(value)); token != "" {
			inQuery.Values = append(inQuery.Values, token)
		}
	}
	if !strings.EqualFold(secret.Header, "Authorization") || len(inQuery.Values) == 0 {
		return secret
	}
	return AnyOf{secret, inQuery}
}

// allowOrigin allows every origin: the validation request carries no secret, and events still need it.
func allowOrigin(r *Request) http.Header {
	header := make(http.Header)
	if origin := r.Header.Get("WebHook-Request-Origin"); echoable(origin) {
		header.Set("WebHook-Allowed-Origin", origin)
		header.Set("WebHook-Allowed-Rate", "*")
	}
	return header
}

const (
	cloudEventsPrefix = "application/cloudevents"
	contentType       = "content-type"
)

func readCloudEvents(r *Request) ([]Event, error) {
	media, _, _ := mime.ParseMediaType(r.Header.Get(contentType))
	switch {
	case media == cloudEventsPrefix+"-batch+json":
		return List{Each: ReaderFunc(readStructured)}.Read(r)
	case media == cloudEventsPrefix+"+json":
		return readStructured(r)
	case strings.HasPrefix(media, cloudEventsPrefix):
		return nil, errors.New("events are not in JSON")
	}
	return []Event{binaryEvent(r)}, nil
}

func readStructured(r *Request) ([]Event, error) {
	events, err := OneEvent{ID: []Place{{Field: "source"}, {Field: "id"}}, Type: Place{Field: "type"}}.Read(r)
	for n := range events {
		events[n].Headers = map[string]string{contentType: cloudEventsPrefix + "+json"}
	}
	return events, err
}

// binaryEvent reads an event in binary mode, whose attributes are percent-encoded headers.
func binaryEvent(r *Request) Event {
	attributes := make(map[string]string)
	for name := range r.Header {
		value := r.Header.Get(name)
		if name = strings.ToLower(name); strings.HasPrefix(name, "ce-") {
			attributes[name] = value
			if decoded, err := url.PathUnescape(value); err == nil {
				attributes[name] = decoded
			}
		}
	}
	if media := r.Header.Get(contentType); media != "" {
		attributes[contentType] = media
	}
	return Event{
		ID: []string{attributes["ce-source"], attributes["ce-id"]}, Type: attributes["ce-type"],
		Headers: attributes, Payload: r.Body,
	}
}
