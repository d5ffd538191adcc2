package layouts_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/internal/testing/refusal"
	"github.com/oncebox/oncebox/store"
)

const fresh = `{"id":"fresh","cents":100}`

func accepting(names ...string) func(*oncebox.Settings) {
	return func(c *oncebox.Settings) { c.Accept = names }
}

// refused starts the consumer with all that the release has booked, and returns the name that its refusal prints.
func (s site) refused(accept ...string) string {
	booked, err := s.serve(s.T, accepting(accept...), withTwoKeys, ordinary)
	require.Empty(s, booked)
	for _, step := range []string{"Stop its old processes", "Aliases and Ignore", "let it finish", "docs/upgrading.md#rules-of-reading"} {
		require.ErrorContains(s, err, step)
	}
	names := refusal.Names(err)
	require.Len(s, names, 1, err)
	require.Regexp(s, "^rules-", names[0])
	return names[0]
}

func (s site) books(edit func(*oncebox.Settings), payloads ...string) []string {
	booked, err := s.serve(s.T, edit, payloads...)
	require.NoError(s, err)
	return booked
}

// takeOverConsumers lets the service of each release book two orders, and then starts that of this tree.
func takeOverConsumers(t *testing.T, kind string) {
	for _, r := range releases[withServices:] {
		t.Run(r.commit, func(t *testing.T) {
			t.Parallel()
			s := r.newSite(t, kind, false)
			s.letRelease("serve", r.position)
			s.upgrade()
			if r.position < withOurRules {
				name := s.refused()
				require.Equal(t, name, s.refused("rules-00000000"), "another name accepts nothing")
				require.Equal(t, []string{"fresh"}, s.books(accepting(name), ordinary, fresh))
			} else {
				require.Equal(t, []string{"fresh"}, s.books(accepting(), withTwoKeys, ordinary, fresh))
			}
			var again []string
			if r.position == withServices {
				again = []string{"17"} // the danger that the program has accepted
			}
			require.Equal(t, again, s.books(accepting(), withTwoKeys, ordinary, fresh), "the next deployment needs no name")
			letters, err := s.st.ListLetters(t.Context(), store.LetterQuery{}, 10)
			require.NoError(t, err)
			require.Empty(t, letters, "what is acked and not booked is a duplicate")
		})
	}
}

func TestRules_OnPostgresChangeNoKeyUnasked(t *testing.T) {
	t.Parallel()
	takeOverConsumers(t, "Postgres")
}

func TestRules_OnMongoDBChangeNoKeyUnasked(t *testing.T) {
	t.Parallel()
	takeOverConsumers(t, "MongoDB")
}

func TestRules_OnRedisChangeNoKeyUnasked(t *testing.T) {
	t.Parallel()
	takeOverConsumers(t, "Redis")
}

func TestRules_OnDynamoDBChangeNoKeyUnasked(t *testing.T) {
	t.Parallel()
	takeOverConsumers(t, "DynamoDB")
}
