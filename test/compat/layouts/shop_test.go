package layouts_test

import (
	"context"
	"log/slog"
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
)

var (
	silent  = slog.New(slog.DiscardHandler)
	billing = store.Consumer{Name: "billing", Retention: 24 * time.Hour}
	paying  = store.Consumer{Name: "paying", Retention: 24 * time.Hour}
	// These are in every message.
	payload  = []byte("\x00\xff is no text")
	metadata = map[string]string{"trace.id": "größe"}
)

// backend has the roles of all three stores.
type backend interface {
	store.Inbox
	store.Records
	store.ProviderCalls
	store.Resolver
	store.Repairs
	store.Checking
	Prepare(ctx context.Context) error
}

type transactional interface {
	backend
	store.Outbox
	store.Operator
}

type whole interface {
	transactional
	store.Sagas
	store.Deferring
}

// shop leaves unfinished work of each kind that its store has, or finishes that.
type shop struct {
	*testing.T
	st backend
}

func (s shop) prepare() { require.NoError(s, s.st.Prepare(s.Context())) }

func (s shop) write() {
	s.writeRecords()
	if st, is := s.st.(transactional); is {
		s.writeClaims()
		s.writeOutbox(st)
	}
	if st, is := s.st.(whole); is {
		s.writeDeferred(st)
		s.writeSaga(st)
	}
}

func (s shop) finish() {
	require.NoError(s, s.st.Check(s.Context(), store.UseService))
	s.finishRecords()
	if st, is := s.st.(transactional); is {
		s.finishClaims()
		s.finishOutbox(st)
	}
	if st, is := s.st.(whole); is {
		s.finishDeferred(st)
		s.finishSaga(st)
	}
}

func keyOf(id string) dedup.Key { return dedup.Key{Scope: "tenant-7", ID: id} }

func (s shop) claim(of store.Consumer, id string) store.Claim {
	claim, err := dedup.NewClaimID(of.Name, keyOf(id))
	require.NoError(s, err)
	fingerprint, err := dedup.Schema{Action: "order", Fields: []dedup.Field{{Name: "id"}}}.Fingerprint(map[string]dedup.Value{"id": dedup.String(id)})
	require.NoError(s, err)
	return store.Claim{ID: claim, Consumer: of, Scope: keyOf(id).Scope, Fingerprint: fingerprint, IdleTimeout: 50 * time.Second}
}

// runUntil runs a part until the assertions of done hold.
func (s shop) runUntil(run func(context.Context) error, done func(*assert.CollectT)) {
	ctx, stop := context.WithCancel(s.Context())
	ended := make(chan error)
	go func() { ended <- run(ctx) }()
	defer func() { stop(); assert.NoError(s, <-ended) }()
	require.EventuallyWithT(s, done, patience, glance)
}
