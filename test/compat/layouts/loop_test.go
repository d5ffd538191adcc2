package layouts_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/loop"
	"github.com/oncebox/oncebox/store"
)

// moveToALoop lets a release's consumer take two orders by its own Deliver, and then follows the step in the changelog.
func moveToALoop(t *testing.T, kind string) {
	s := releases[withDeliver].newSite(t, kind, false)
	s.letRelease("deliver", withDeliver)
	s.upgrade()

	ctx, stop := context.WithTimeout(t.Context(), patience)
	defer stop()
	feed, booked := &loop.Broker{Horizon: time.Hour}, make(chan string, 3)
	moved := s.service(oncebox.Config{Broker: feed, NoSweeper: true, NoSignals: true, NoMetrics: true, Logger: silent}, func(placed order) { booked <- placed.ID })
	moved.Configure(func(c *oncebox.Settings) { c.Key = consumer.JSONFields("id") })
	ended := make(chan error, 1)
	go func() { ended <- moved.Run(ctx) }()
	for _, payload := range []string{ordinary, `{"id":"refused","cents":1}`, fresh} {
		require.NoError(t, feed.Deliver(ctx, "booking", consumer.Delivery{Payload: []byte(payload)}))
	}
	stop()
	require.NoError(t, <-ended)
	require.Len(t, booked, 1)
	require.Equal(t, "fresh", <-booked)
	letters, err := s.st.ListLetters(t.Context(), store.LetterQuery{}, 10)
	require.NoError(t, err)
	require.Len(t, letters, 1, "the one that the release has left")
}

func TestLoop_OnPostgresKeepsTheClaimsOfAConsumersOwnDeliver(t *testing.T) {
	t.Parallel()
	moveToALoop(t, "Postgres")
}

func TestLoop_OnMongoDBKeepsTheClaimsOfAConsumersOwnDeliver(t *testing.T) {
	t.Parallel()
	moveToALoop(t, "MongoDB")
}

func TestLoop_OnRedisKeepsTheClaimsOfAConsumersOwnDeliver(t *testing.T) {
	t.Parallel()
	moveToALoop(t, "Redis")
}

func TestLoop_OnDynamoDBKeepsTheClaimsOfAConsumersOwnDeliver(t *testing.T) {
	t.Parallel()
	moveToALoop(t, "DynamoDB")
}
