package main

import (
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store"
)

// TestMain turns the binary into a server when it was started as one.
func TestMain(m *testing.M) {
	if os.Getenv(serverVariable) != "" {
		main()
		return
	}
	os.Exit(m.Run())
}

func play(t *testing.T, args ...string) string {
	t.Helper()
	t.Parallel()
	var out strings.Builder
	require.NoError(t, run(t.Context(), args, &out), &out)
	t.Log(&out)
	return out.String()
}

func TestCrowd_OneKeyInFourProcessesHasOneEffect(t *testing.T) {
	said := play(t, "-only", "crowd", "-requests", "400", "-clients", "40")
	require.Equal(t, 2, strings.Count(said, "replayed=399 answers=1 effects=1\n"))
}

func TestFailover_OnlyMayForgetDoublesAnEffect(t *testing.T) {
	said := play(t, "-only", "failover", "-failovers", "3")
	require.Contains(t, said, "keeps=ByReplicas(1) replica=cut kills=3 refused=3 ")
	require.Contains(t, said, "keeps=MayForget replica=cut kills=3 refused=0 parked=0 lost=0 doubled=3\n")
}

func TestCredits_OnDynamoDBEachEffectAndEventIsThereOnceAndInOrder(t *testing.T) {
	require.Contains(t, play(t, "-only", "credits", "-messages", "100"), " lost=0 doubled=0 events_lost=0 events_doubled=0 reordered=0\n")
}

func TestRecorder_FindsEachFault(t *testing.T) {
	sink := newRecorder()
	publish := func(inherited bool, payloads ...string) {
		for _, payload := range payloads {
			sent := store.Outgoing{Message: store.Message{Key: "a", Payload: []byte(payload)}}
			require.NoError(t, sink.Publish(t.Context(), outbox.Page{Inherited: inherited, Messages: []store.Outgoing{sent}})[0])
		}
	}
	publish(false, "0 1", "0 1", "2 3")
	publish(true, "0 1", "2 4")
	require.Equal(t, tally{lost: 1, doubled: 2, reordered: 1, inherited: 1}, sink.audit(3))
}
