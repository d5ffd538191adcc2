package items_test

import (
	"encoding/json"
	"os"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/stretchr/testify/require"
)

func TestCommand_NamesItsStoreAndTheCommandForAnother(t *testing.T) {
	t.Parallel()
	for name, path := range map[string]func() (string, error){"Redis": redisCommand, "DynamoDB": dynamoCommand} {
		o := operatorOf(t, path)
		require.Contains(t, o.run(0, "--version"), " for "+name+"\n")
		require.NotContains(t, o.run(1, "stuck"), "go install")
		require.Contains(t, o.with("ONCEBOX_POSTGRES_DSN=set").run(1, "stuck"), "go install github.com/oncebox/oncebox/cmd/oncebox@")
		require.Contains(t, o.with("ONCEBOX_MONGODB_URL=set").run(1, "doctor"), "go install github.com/oncebox/oncebox/cmd/mongodb/oncebox@")
	}
}

func TestCommand_OnRedisSendsADeadLetterAgain(t *testing.T) {
	t.Parallel()
	st, o := onRedis(t)
	s, url := newShop(t, st), os.Getenv("ONCEBOX_NATS_URL")
	start(t, s)
	conn, err := nats.Connect(url)
	require.NoError(t, err)
	defer conn.Close()
	refused := s.trade(st, func(one Order) {
		msg := nats.NewMsg(s.topic)
		msg.Data, _ = json.Marshal(one)
		if one.Cents < 0 { // the stream would drop its copy
			msg.Header.Set(nats.MsgIdHdr, one.ID)
		}
		_, err := conn.RequestMsg(msg, patience)
		require.NoError(t, err)
	})
	send := []string{"dead", "release", refused, "--send", "--why", "refunds are allowed"}
	require.Contains(t, o.run(1, "dead", "redrive", refused), "oncebox dead release --send")
	require.Contains(t, o.run(2, send...), "no broker is named")
	require.Contains(t, o.run(2, "dead", "release", refused, "--nats", url, "--why", "test"), "--send is missing")
	o = o.with("ONCEBOX_NATS_URL=" + url)
	require.Contains(t, operatorOf(t, redisCommand, o.env...).run(3, send...), "0 released", "it has other keys")
	require.Contains(t, o.run(0, append(send, "--dry-run")...), "1 would be released")
	repairs, err := st.Repaired(t.Context(), 10)
	require.NoError(t, err)
	require.Empty(t, repairs)

	o.run(0, send...)
	require.Eventually(t, func() bool {
		letters, _ := st.Letters(t.Context(), "paying", 10)
		return len(letters) == 2 && letters[0].MessageID == "o2" && letters[0].Seen == 2
	}, patience, glance, "it fails again, and keeps its one letter")

	s.lenient.Store(true)
	out := o.run(3, "dead", "release", "--consumer", "paying", "--send", "--why", "refunds are allowed")
	require.Regexp(t, `(?s)1 released.*is to be resolved first`, out)
	s.await(2)
	require.Contains(t, o.run(3, send...), "0 released")
	require.Eventually(t, func() bool {
		err := o.command("dead", "drop", "--consumer", "paying", "--forecast", "done", "--why", "sent again").Run()
		letters, _ := st.Letters(t.Context(), "paying", 10)
		return err == nil && len(letters) == 1
	}, patience, glance)
	require.EqualValues(t, 2, s.charges.Load())
}
