package store

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/dedup/provider"
)

// Records is the role of a store on the leased path, where effects are outside the database. All methods are safe for
// concurrent use. Except for SettleRecord, each runs one short transaction, so none is open while a handler runs.
// Concurrent calls may share a transaction, if that changes the outcome of none.
type Records interface {
	// Take records the claim as PROCESSING, owned by the caller. If a record exists, held describes it and lease is
	// zero, unless the claim's Holder owns it: then Take returns a new lease. A new key beyond the claim's NewKeys is
	// refused with [ErrFlooded]. If it is not the claim's [Turn], nothing is recorded, and held says so, with an empty
	// Record if there is none.
	Take(ctx context.Context, claim RecordClaim) (lease RecordLease, held *HeldRecord, err error)

	// Reclaim takes over an expired lease if the record's lock version still equals seen. The former owner's
	// unfinished run counts as an attempt. Errors: [dedup.ErrLeaseLive], or [dedup.ErrLeaseLost] if another caller
	// was faster.
	Reclaim(ctx context.Context, claim RecordClaim, seen int64) (RecordLease, error)

	// Renew opens the next generation of a terminal record with a known outcome, if its lock version still equals
	// seen. Otherwise it returns [dedup.ErrLeaseLost].
	Renew(ctx context.Context, claim RecordClaim, seen int64) (RecordLease, error)

	// Extend makes the lease expire length from now. It returns [dedup.ErrLeaseLost] if the caller no longer owns the
	// record.
	Extend(ctx context.Context, lease RecordLease, length time.Duration) error

	// ReleaseRecord releases the lease. With ended.Repeatable, the next delivery may run the handler again; otherwise
	// the recovery path applies first. It returns [dedup.ErrLeaseLost] like Extend.
	ReleaseRecord(ctx context.Context, lease RecordLease, ended Release) error

	// SettleRecord makes the record terminal, stores the ending's letter and resolution, and calls write, all in one
	// transaction. write may be nil; its context carries the transaction like that of a [Unit]. If write fails,
	// nothing is committed and its error is returned. Other errors are [dedup.ErrLeaseLost], before write is called,
	// and those of [Unit.Commit].
	SettleRecord(ctx context.Context, lease RecordLease, ending Ending, write func(ctx context.Context) error) error

	// Find returns the record of a claim, or nil. A non-empty scope, in its stored form, hides records of other
	// scopes; such a lookup takes no longer than that of an unused key.
	Find(ctx context.Context, id dedup.ClaimID, scope string) (*HeldRecord, error)
}

// ErrFlooded means that too many new keys were claimed in a scope within a minute.
var ErrFlooded = errors.New("too many new keys in this scope within a minute")

// RecordClaim is a claim on the leased path. At and Wait are ignored: no transaction is open while a handler runs, so
// there is nothing to wait for.
type RecordClaim struct {
	Claim
	// Key is kept for operators, and its scope is what NewKeys limits.
	Key dedup.Key
	// WithholdKey stores only digests of the scope and id.
	WithholdKey bool
	// Saga is the requesting saga instance, if any. The record is kept until that instance ends.
	Saga dedup.ClaimID
	// Lease is how long ownership lasts. Required.
	Lease time.Duration
	// Holder identifies the delivery. If the reply to its Take, Reclaim or Renew is lost, another Take with the same
	// Holder gets the lease. Optional.
	Holder [16]byte
	// NewKeys is how many new keys the scope may claim per minute of the store's clock; zero means no limit.
	// Concurrent claims may exceed it by their number.
	NewKeys int
	// AsksCutoffs asks Take for [RecordLease.Cutoffs], which saves a round trip. A store may ignore it.
	AsksCutoffs bool
	// Looks asks [Answering.BeginRecord] only who has the key. Two such calls must not take each other for a holder. If nobody has
	// it, the store may return a unit, which is rolled back, or nothing.
	Looks bool
}

// Validate checks the fields that RecordClaim adds to [Claim]. The error omits the key.
func (c RecordClaim) Validate() error {
	key, err := c.Key.Canonical()
	switch {
	case err != nil:
		return fmt.Errorf("Key: %w", err)
	case key.ID != c.Key.ID:
		return errors.New("Key: is not canonical")
	case c.Lease <= 0:
		return fmt.Errorf("Lease: %v is not positive", c.Lease)
	case c.NewKeys < 0:
		return fmt.Errorf("NewKeys: %d is negative", c.NewKeys)
	}
	return nil
}

// RecordLease is ownership of a PROCESSING record. The zero RecordLease owns nothing.
type RecordLease struct {
	// ClaimID is the record's claim, Consumer its consumer.
	ClaimID  dedup.ClaimID
	Consumer Consumer
	// LockVersion is the fencing token.
	LockVersion int64
	// Holder is that of the claim, if the store compares it in each write of the owner. One that can lose a record must:
	// the next record of the claim has the same LockVersion.
	Holder [16]byte
	// Generation counts the permitted executions, from 1.
	Generation int
	// Attempts counts the failed runs of this generation, including those whose process died.
	Attempts int
	// Age is how long ago this generation began, or was reopened, by the store's clock.
	Age time.Duration
	// IdleTimeout is copied from the claim.
	IdleTimeout time.Duration
	// Namespace is the consumer's, for its message IDs and provider keys; empty if it has none.
	Namespace string
	// Cutoffs answers [RecordClaim.AsksCutoffs].
	Cutoffs Cutoffs
}

// Cutoffs are the answers of [Forgetting] and [Distrusting], read after a record was taken.
type Cutoffs struct {
	// Read is false if the store has not read them: those roles must be asked then. A wrapper that changes their
	// answers must clear it.
	Read bool
	// Forgotten and Distrusted are the results of the methods of these names.
	Forgotten, Distrusted time.Time
}

// Release describes a run that ended without settling its record, and needs a retry or recovery.
type Release struct {
	// Repeatable means that the handler may run again: its failure is known.
	Repeatable bool
	// Counted adds one to the attempts.
	Counted bool
	// Reason is the error's text, for operators; cut to [MaxReasonBytes].
	Reason string
}

// Ending is how an intent ended.
type Ending struct {
	// Class is the class of the failure, final; empty when the intent has taken effect.
	Class dedup.Class
	// Reason is the error's text, for operators; cut to [MaxReasonBytes].
	Reason string
	// Answer is given to later duplicates.
	Answer Answer
	// AnswerKept is how long the answer's header and body are kept. It must not exceed the record's retention, which
	// is the default.
	AnswerKept time.Duration
	// Letter is a dead letter to store with the ending, or nil.
	Letter *DeadLetter
	// Who names who determined the outcome, if not the handler, and Why gives the evidence. They are recorded as a
	// resolution; see [Resolver].
	Who, Why string
	// Entity and Version are those of the claim. A [Versioned] store raises the version with a success, or if the outcome is unknown.
	Entity  [16]byte
	Version int64
	// Isolation is the level of the transaction, as in [Claim].
	Isolation sql.IsolationLevel
}

// Verb returns the verb that records this ending as a resolution.
func (e Ending) Verb() Verb {
	if e.Class == "" {
		return ResolveCompleted
	}
	return ResolveFailed
}

// Validate checks the ending for a record of the given consumer. The error omits the values of Who and Why.
func (e Ending) Validate(of Consumer) error {
	switch {
	case of.Retention <= 0:
		return fmt.Errorf("Consumer.Retention: %v is not positive", of.Retention)
	case e.Class != "" && !e.Class.Final():
		return fmt.Errorf("Class: %q is not final", e.Class)
	case e.Who != "" && Order{Who: e.Who, Why: e.Why}.Validate() != nil:
		return Order{Who: e.Who, Why: e.Why}.Validate()
	case e.AnswerKept < 0 || e.AnswerKept > of.Retention:
		return fmt.Errorf("AnswerKept: %v is not from 0 to the retention %v", e.AnswerKept, of.Retention)
	}
	return nil
}

// Answer is a handler's stored response.
type Answer struct {
	// Code is a status code, such as HTTP's; 0 for none.
	Code int
	// Header has the names and values that come with Body.
	Header map[string][]string
	// Body is the answer itself, byte for byte.
	Body []byte
	// Sealed means that Body holds header and body, encrypted.
	Sealed bool
	// Omitted says why header and body are not there; empty when they are.
	Omitted Omission
	// Digest is the SHA-256 of a body that was omitted because of its size.
	Digest []byte
}

// Omission says why the body of a stored answer is missing.
type Omission string

// The reasons for which a body is missing.
const (
	// OmittedByPolicy: the consumer stores at most the code.
	OmittedByPolicy Omission = "policy"
	// OmittedSize: it was larger than the limit.
	OmittedSize Omission = "size"
	// OmittedAge: it was kept for a shorter time than the record.
	OmittedAge Omission = "age"
	// OmittedKey: it is encrypted with a key that the reader does not have. Never stored.
	OmittedKey Omission = "key"
)

// HeldRecord is a record that was found.
type HeldRecord struct {
	Held
	// Scope is the record's scope, or its digest if the key is withheld. Equal scope and WithholdKey give equal text;
	// see [RecordClaim.KeptKey].
	Scope string
	// Attempts is how many runs of this generation have failed.
	Attempts int
	// Reason is the text of the last failure, for operators.
	Reason string
	// Answer is the stored answer.
	Answer Answer
	// Turn answers the questions of the claim that has found it.
	Turn Turn
	// Holder is that of the claim that took it last. Silent means that it is PROCESSING, and its owner has not released it.
	Holder [16]byte
	Silent bool
}

// KeptKey returns the stored form of the claim's key: its scope and id, or their digests.
func (c RecordClaim) KeptKey() (scope, id string) {
	if !c.WithholdKey {
		return c.Key.Scope, c.Key.ID
	}
	return dedup.Key{Scope: c.Key.Scope, ID: "scope"}.Digest(), c.Key.Digest()
}

// ProviderCalls is the role of a store that records provider keys and the outcomes of provider calls. It keeps a
// [provider.Entry] for each call of a generation, whose methods implement the rules. All methods are safe for
// concurrent use.
type ProviderCalls interface {
	// OpenCall records a call before it is made. It returns the key to send, or the error of [provider.Entry.Open].
	// It returns [dedup.ErrLeaseLost] unless the caller holds an unexpired lease.
	OpenCall(ctx context.Context, lease RecordLease, call provider.Call) (key string, err error)

	// CloseCall records a call's outcome, even if the lease was lost. It ignores [provider.Rejected] from a former
	// owner, which proves nothing about the calls of later owners.
	CloseCall(ctx context.Context, lease RecordLease, call provider.Call, outcome provider.Outcome) error

	// DismissCalls records that no call of the lease's generation had or will have an effect. who and why are
	// recorded as a resolution; see [Resolver]. It returns [dedup.ErrLeaseLost] unless the caller owns the record.
	// Calls that have succeeded stay as they are; see [provider.Entry.Dismiss].
	DismissCalls(ctx context.Context, lease RecordLease, who, why string) error

	// Calls returns the calls of a claim, oldest first.
	Calls(ctx context.Context, id dedup.ClaimID) ([]MadeCall, error)
}

// MadeCall is a stored provider call.
type MadeCall struct {
	provider.Entry
	// Provider, Step and Operation are as in [provider.Call].
	Provider, Step, Operation string
	// Generation is the one that the call belongs to.
	Generation int
	// Times is how often it was opened.
	Times int
	// Reference identifies the payment in the provider's statements, if the handler sent it; see
	// [provider.Reference]. The calls of one step share it. It is the first reference that the call was opened with,
	// or else [MadeCall.DerivedReference].
	Reference string
	// Window and SuccessWindow come from the most recently opened [provider.Call], to the microsecond, and start at
	// FirstAt. Both are nil if the call was recorded by a release or schema that did not store them.
	Window, SuccessWindow *time.Duration
	// Amount is the last one that the call was opened with. It is zero if none was stated, or if the schema could not
	// store it.
	Amount provider.Amount
}

// DerivedReference recomputes the call's [provider.Reference] from the consumer's name and the record's key. It
// returns "" if they are invalid, or look like the digests of a withheld key; see [RecordClaim.KeptKey].
func (m MadeCall) DerivedReference(consumer string, key dedup.Key) string {
	if withheld(key) {
		return ""
	}
	intent := provider.Intent{Consumer: consumer, Key: key, Generation: m.Generation}
	reference, err := provider.DeriveKey(provider.ReferenceForm, nil, intent, m.Step, "reference")
	if err != nil {
		return ""
	}
	return reference
}

func withheld(key dedup.Key) bool { return isDigest(key.Scope) && isDigest(key.ID) }

// isDigest reports whether a text looks like a [dedup.Key.Digest].
func isDigest(text string) bool {
	return len(text) == 64 && strings.Trim(text, "0123456789abcdef") == ""
}

// Forgetting is the role of a store that says which claims it has deleted. A store that expires claims in any way must
// have it: without it, a message whose claim was deleted runs again.
type Forgetting interface {
	// Forgotten returns the time up to which the consumer's claims have been deleted; zero if none has. Whether an
	// older message was handled is unknown. In the context of a [Unit] it reads the latest committed value.
	Forgotten(ctx context.Context, consumer Consumer) (time.Time, error)
}
