package jetstream

import (
	"errors"
	"log/slog"
	"testing"
	"time"

	natsgo "github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store"
)

func TestIsFirstCopy_TakesACopyThatCantBeReadForItsOwnOnlyIfItMayHaveSentIt(t *testing.T) {
	t.Parallel()
	isOwn := func(unread error, doubted, shared bool) (bool, error) {
		p := &sending{Sink: &Sink{takers: newTakers(), config: Config{Logger: slog.New(slog.DiscardHandler)}}, firsts: map[string]*firsts{"ORDERS": {err: unread}}}
		if shared {
			p.shared.Store("ORDERS", true)
		}
		return p.isFirstCopy(t.Context(), store.Outgoing{Message: store.Message{ID: "a"}}, stored{"ORDERS", 7, true}, doubted)
	}
	for _, lasting := range []error{jetstream.ErrStreamNotFound, jetstream.ErrJetStreamNotEnabledForAccount, natsgo.ErrPermissionViolation, natsgo.ErrNoResponders} {
		for _, doubted := range []bool{true, false} {
			for _, shared := range []bool{true, false} {
				own, err := isOwn(lasting, doubted, shared)
				require.NoError(t, err)
				require.Equal(t, doubted && !shared, own, "%v, doubted %t, shared %t", lasting, doubted, shared)
			}
		}
	}
	passing := errors.New("timeout")
	_, err := isOwn(passing, true, false)
	require.ErrorIs(t, err, passing)
}

func TestDoubts_OfATopicBeginAtItsEarliestLostAnswer(t *testing.T) {
	t.Parallel()
	early, late := unknown{since: time.Unix(1, 0)}, unknown{since: time.Unix(2, 0)}
	var page outbox.Page
	for _, one := range [][2]string{{"late", "orders"}, {"early", "orders"}, {"later", "orders"}, {"sure", "orders"}, {"other", "mails"}} {
		page.Messages = append(page.Messages, store.Outgoing{Message: store.Message{ID: one[0], Topic: one[1]}})
	}
	d := &doubts{lost: map[string]unknown{"early": early, "late": late, "later": late}}
	require.Equal(t, map[string]*unknown{"orders": &early}, d.topics(page))
	d.former = new(unknown)
	require.Equal(t, map[string]*unknown{"orders": &early, "mails": nil}, d.topics(page), "a former owner may have published any")
}
