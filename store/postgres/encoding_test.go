package postgres_test

import (
	"testing"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/testing/pgtest"
	"github.com/oncebox/oncebox/migrations"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres"
)

// A message that can't be kept would come for ever.
func TestDeadLetter_IsKeptWhateverTheEncodingOfTheDatabase(t *testing.T) {
	t.Parallel()
	const text = "O’Neil 日本\u2028" + `\u2028`
	for server, clients := range map[string][]string{"SQL_ASCII": {"SQL_ASCII", "UTF8"}, "LATIN1": {"LATIN1", "UTF8"}, "EUC_JP": {"EUC_JP"}} {
		dsn := pgtest.Empty(t, `TEMPLATE template0 LOCALE 'C' ENCODING '`+server+`'`)
		for _, client := range clients {
			t.Run(server+" as "+client, func(t *testing.T) {
				config, err := pgxpool.ParseConfig(dsn)
				require.NoError(t, err)
				config.ConnConfig.RuntimeParams["client_encoding"] = client
				pool, err := pgxpool.NewWithConfig(t.Context(), config)
				require.NoError(t, err)
				defer pool.Close()
				require.NoError(t, pool.AcquireFunc(t.Context(), func(conn *pgxpool.Conn) error {
					return migrations.Up(t.Context(), conn.Conn(), migrations.Options{})
				}))
				st, err := postgres.New(pool, postgres.Config{})
				require.NoError(t, err)
				letter := store.DeadLetter{
					Consumer: store.Consumer{Name: client, Retention: billing.Retention}, Class: dedup.ClassInvalidKey,
					Reason: text, Topic: text, MessageID: text, Metadata: map[string]string{text: text},
				}
				require.NoError(t, st.Quarantine(t.Context(), letter))
				kept, err := st.Letters(t.Context(), client, 2)
				require.NoError(t, err)
				require.Len(t, kept, 1)
				require.Equal(t, letter.Metadata, kept[0].Metadata)
				require.Equal(t, []string{text, text, text}, []string{kept[0].Reason, kept[0].Topic, kept[0].MessageID})
			})
		}
	}
}
