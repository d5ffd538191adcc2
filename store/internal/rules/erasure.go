package rules

import (
	"slices"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/seal"
	"github.com/oncebox/oncebox/store"
)

// Erased stands in for a text that was erased.
const Erased = "erased"

// IsState reports whether a record's reason is no error, but state that consumers read. Package consumer has the last.
func IsState(reason string) bool {
	return reason == store.Forestalled || reason == store.Repeated || reason == "handed over: it had no effect, and another handler is to run it"
}

// IsRun reports whether a scope may be that of a job's run, from which the job reads the run's time.
func IsRun(scope string) bool {
	_, err := time.Parse(time.RFC3339, scope)
	return err == nil
}

// ErasedKey returns a record's key after an erasure that has found the person in it: as if it had been withheld. Consumers
// know the record in that form too, and the next run of its intent puts the key back for reconcilers.
func ErasedKey(key dedup.Key) dedup.Key {
	withhold := !IsRun(key.Scope) && !(store.Unresolved{Key: key}).Withheld()
	key.Scope, key.ID = store.RecordClaim{Key: key, WithholdKey: withhold}.KeptKey()
	return key
}

// IsDoubtful reports whether the record may have had an effect that no run has booked.
func (r *Record) IsDoubtful(now time.Time) bool {
	return r.Unresolved(now, 0) || r.Status == dedup.Processing && r.Released && r.Reason == store.Repeated
}

// Stays returns why the record can't be erased now, apart from its saga. A released one can: it has had no effect, and no
// retry may ever come.
func (r *Record) Stays(now time.Time) store.Stay {
	switch {
	case r.IsDoubtful(now):
		return store.StaysUnresolved
	case r.Status == dedup.Processing && !r.Released:
		return store.StaysRunning
	}
	return ""
}

// Erase leaves the claim ID, fingerprint, status and code, by which a duplicate is answered.
func (r *Record) Erase(key bool) {
	if key {
		r.Key = ErasedKey(r.Key)
	}
	if r.Reason != "" && !IsState(r.Reason) {
		r.Reason = Erased
	}
	why := r.Answer.Omitted
	if r.Answer.Header != nil || r.Answer.Body != nil {
		why = store.OmittedByPolicy
	}
	r.OmitAnswer(why)
}

// Piece is a [store.Content] that is being filled in.
type Piece struct{ store.Content }

// Add adds a field for each value that is not empty.
func (p *Piece) Add(name string, values ...string) {
	for _, value := range values {
		if value != "" {
			p.Fields = append(p.Fields, store.ContentField{Name: name, Value: []byte(value)})
		}
	}
}

// AddHeaders adds their names and values.
func (p *Piece) AddHeaders(name string, headers map[string]string) {
	for header, value := range headers {
		p.Add(name, header, value)
	}
}

// mark changes the fields of those names.
func (p *Piece) mark(change func(*store.ContentField), names ...string) {
	for i := range p.Fields {
		if slices.Contains(names, p.Fields[i].Name) {
			change(&p.Fields[i])
		}
	}
}

func needed(field *store.ContentField) { field.Needed = true }

// AddMessage adds an outbox message.
func (p *Piece) AddMessage(one store.Outgoing) {
	p.Unreadable = one.Unreadable
	p.Add("message_id", one.ID)
	p.Add("topic", one.Topic)
	p.Add("ordering_key", one.Key)
	p.AddHeaders("headers", one.Headers)
	p.Add("payload", string(one.Payload))
}

// AddRecord adds a record, whose answer is as it is stored.
func (p *Piece) AddRecord(r *Record, keys seal.AEAD) {
	p.Add("scope", r.Key.Scope)
	if p.Add("idempotency_key", r.Key.ID); IsRun(r.Key.Scope) {
		p.mark(needed, "scope", "idempotency_key")
	}
	if !IsState(r.Reason) {
		p.Add("last_error", r.Reason)
	}
	header, body := r.Answer.Header, r.Answer.Body
	if r.Answer.Sealed {
		header, body, p.Unreadable = seal.OpenAnswer(keys, r.ID, body)
	}
	for name, values := range header {
		p.Add("response_header", append(values, name)...)
	}
	p.Add("response_body", string(body))
}

// AddCall keeps what reconcilers find a call by, and the words of its path that say what it was for.
func (p *Piece) AddCall(call store.MadeCall) {
	p.Add("step", call.Step)
	p.Add("operation", call.Operation)
	p.Add("provider_key", call.Key)
	p.Add("reference", call.Reference)
	p.mark(needed, "provider_key", "reference")
	p.mark(func(field *store.ContentField) { field.Separator = "/" }, "step", "operation")
}
