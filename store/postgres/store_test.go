package postgres_test

import (
	"context"
	"database/sql"
	"reflect"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres"
)

// ofBothStores is all that both stores offer.
type ofBothStores interface {
	postgres.Ports
	store.Canceler
	store.Erasing
	store.ReportFinder
	store.ParkedCounter
	store.Retiring
	store.SagaTimers
	store.DeferralOperator

	Encrypts() bool
	Wake()
	WakeNow(ctx context.Context) error
	Home(ctx context.Context) (string, error)
	Restored(ctx context.Context) (bool, error)
	DefaultIsolation(ctx context.Context) (sql.IsolationLevel, error)
	SplitOutbox(ctx context.Context, order store.Order, promoted time.Time) error
	ListLanes(ctx context.Context, consumer string, limit int) ([]store.DeferredLane, error)

	// These are of export_test.go.
	LookAtAllTimers()
	LookForRelay()
	ExpectRelayAtOnce()
}

type ofStore interface {
	Joined() *postgres.JoinedPool
	ofBothStores
	store.Probing
	Tx(tx pgx.Tx) store.Appender

	ListenTo(other *postgres.Store) // of export_test.go
}

type ofSQLStore interface {
	ofBothStores
	Tx(tx *sql.Tx) store.Appender
	Joined() *sql.DB
}

func methodsOf(typ reflect.Type) (names []string) {
	for method := range typ.Methods() {
		names = append(names, method.Name)
	}
	return names
}

// The stores embed their parts, so whatever a part exports on its type would be public for ever.
func TestStores_ExportTheirRolesAndNothingOfTheirParts(t *testing.T) {
	t.Parallel()
	for typ, offered := range map[reflect.Type]reflect.Type{
		reflect.TypeFor[postgres.Store]():    reflect.TypeFor[ofStore](),
		reflect.TypeFor[postgres.SQLStore](): reflect.TypeFor[ofSQLStore](),
	} {
		require.ElementsMatch(t, methodsOf(offered), methodsOf(reflect.PointerTo(typ)), "methods of *%s", typ)
		require.Empty(t, methodsOf(typ), "methods of %s, as when a part is embedded by a pointer", typ)
		for _, field := range reflect.VisibleFields(typ) {
			require.False(t, field.IsExported(), "field %s of %s", field.Name, typ)
		}
	}
}
