package doctor

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
)

func TestDoctor_ListsWhatIsKeptForEverUntilItHasALimit(t *testing.T) {
	t.Parallel()
	b := setup(t)
	found := func(rule string) (subjects []string) {
		for _, one := range b.ownFindings() {
			if one.Rule == rule {
				subjects = append(subjects, one.Subject)
			}
		}
		return subjects
	}
	letter := store.DeadLetter{Consumer: store.Consumer{Name: "billing", Retention: day}, Class: dedup.ClassInvalidKey, Topic: "orders", MessageID: "1"}
	require.NoError(t, b.st.Quarantine(t.Context(), letter))
	require.NoError(t, b.st.NoteErasure(t.Context(), "ann", "request", ""))
	b.exec(`INSERT INTO ` + b.table("inbox_version") + ` VALUES (1, 1, gen_random_uuid())`)
	b.exec(`INSERT INTO ` + b.table("outbox") + ` (id, slot, bucket, message_id, topic, headers, payload) VALUES (1, 0, 0, '1', 'mail', '{}', '')`)
	require.Equal(t, []string{"dead letters", "audit trail", "versions of entities"}, found("kept-for-ever"))

	b.later(31 * day)
	sweeper, err := consumer.NewSweeper(b.st, consumer.SweeperConfig{Pause: -1, Letters: 90 * day, Audit: 90 * day})
	require.NoError(t, err)
	_, err = sweeper.Once(t.Context())
	require.NoError(t, err)
	require.Equal(t, []string{"versions of entities", "outbox messages"}, found("kept-for-ever"))
	require.Len(t, found("dead-letters-left"), 1)
}
