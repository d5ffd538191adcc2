package layouts_test

import (
	"context"
	"log/slog"
	"reflect"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
)

const (
	patience = 2 * time.Minute
	glance   = 50 * time.Millisecond
	who, why = "ada", "its cause is fixed"
	scope    = "tenant-7"
)

var (
	silent  = slog.New(slog.DiscardHandler)
	billing = store.Consumer{Name: "billing", Retention: 24 * time.Hour}
	paying  = store.Consumer{Name: "paying", Retention: 24 * time.Hour}
	// These are in every message.
	payload  = []byte("\x00\xff is no text")
	metadata = map[string]string{"trace.id": "größe"}
)

// The first releases with something, by their positions in the Makefile's RELEASES.
const (
	withReferences = 1 // in calls to providers
	withServices   = 2 // and with deferral, encryption, and other stores than Postgres
	withOurRules   = 4 // of reading messages
	withDeliver    = 6 // of a consumer itself, which no later release has
)

// backend has the roles of all stores.
type backend interface {
	store.Inbox
	store.Records
	store.ProviderCalls
	store.Resolver
	store.Repairs
}

type transactional interface {
	backend
	store.Outbox
	store.Operator
}

type withSagas interface {
	transactional
	store.Sagas
}

// shop leaves unfinished work of each kind that its store has, or finishes that.
type shop struct {
	*testing.T
	st backend
	// bank is the address of the payment provider.
	bank string
	// writer is the position in RELEASES of the release that writes. This tree comes after the last.
	writer int
	// isRelease is false in the process of this tree.
	isRelease bool
}

// write leaves the kinds of work that every release has.
func (s shop) write() {
	s.writeRecords()
	s.writePayment()
	if st, is := s.st.(transactional); is {
		s.writeClaims()
		s.writeOutbox(st)
	}
	if st, is := s.st.(withSagas); is {
		s.writeSaga(st)
		s.writePayingSaga(st)
	}
}

// with sets a field that the oldest releases lack.
func with[T any](value T, field string, to any) T {
	if found := reflect.ValueOf(&value).Elem().FieldByName(field); found.IsValid() {
		found.Set(reflect.ValueOf(to))
	}
	return value
}

func keyOf(id string) dedup.Key { return dedup.Key{Scope: scope, ID: id} }

func (s shop) claim(of store.Consumer, id string) store.Claim {
	claim, err := dedup.NewClaimID(of.Name, keyOf(id))
	require.NoError(s, err)
	fingerprint, err := dedup.Schema{Action: "order", Fields: []dedup.Field{{Name: "id"}}}.Fingerprint(map[string]dedup.Value{"id": dedup.String(id)})
	require.NoError(s, err)
	return with(store.Claim{ID: claim, Consumer: of, Fingerprint: fingerprint, IdleTimeout: 50 * time.Second}, "Scope", scope)
}

// runUntil runs a part until the assertions of done hold.
func (s shop) runUntil(run func(context.Context) error, done func(*assert.CollectT)) {
	ctx, stop := context.WithCancel(s.Context())
	ended := make(chan error)
	go func() { ended <- run(ctx) }()
	defer func() { stop(); assert.NoError(s, <-ended) }()
	require.EventuallyWithT(s, done, patience, glance)
}
