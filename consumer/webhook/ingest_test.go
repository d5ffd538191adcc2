package webhook_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/webhook"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
)

func TestIngest_PayloadIsWhatWasSentAndHeadersTellOfIt(t *testing.T) {
	t.Parallel()
	p := peers()["stripe"]
	b := setup(t, p.sender, func(c *webhook.Config) { c.OrderingKey = func(e webhook.Event) string { return e.Scope } })
	body := "{ \"account\": \"acct_1\",\n\"id\": \"evt_1\", \"type\": \"charge.succeeded\", \"amount\": 1.50 }\n"
	b.status(http.StatusOK, p.with(body, "", 0))
	stored := b.stored()[0]
	require.Equal(t, body, string(stored.Payload))
	require.Equal(t, "acct_1", stored.Key)
	require.Equal(t, map[string]string{
		webhook.HeaderID: "6:stripe,6:acct_1,5:evt_1", webhook.HeaderSender: "stripe", webhook.HeaderType: "charge.succeeded", webhook.HeaderScope: "acct_1",
	}, stored.Headers)
}

func TestIngest_TextThatNoHeaderCanHoldIsEncoded(t *testing.T) {
	t.Parallel()
	p := peers()["stripe"]
	b := setup(t, p.sender, nil)
	b.status(http.StatusOK, p.with(`{"id": "evt_1", "type": "two\nlines"}`, "", 0))
	require.Equal(t, map[string]string{
		webhook.HeaderID: "6:stripe,0:,5:evt_1", webhook.HeaderSender: "stripe", webhook.HeaderType + "_base64": "dHdvCmxpbmVz",
	}, b.stored()[0].Headers)
}

func TestIngest_RequestsThatAreNotWebhooksAreRefused(t *testing.T) {
	t.Parallel()
	p := peers()["github"]
	b := setup(t, p.sender, func(c *webhook.Config) { c.MaxBodyBytes = 100 })
	get := p.request("e-1")
	get.Method = http.MethodGet
	require.Equal(t, http.MethodPost, b.status(http.StatusMethodNotAllowed, get).Header().Get("Allow"))
	b.status(http.StatusRequestEntityTooLarge, p.with(`"`+strings.Repeat("x", 100)+`"`, "e-1", 0))
	b.status(http.StatusBadRequest, p.with("payload=%7B", "e-1", 0))
	b.status(http.StatusBadRequest, p.request("line\nbreak"))
	require.Empty(t, b.stored())
	b.status(http.StatusOK, p.with(`"`+strings.Repeat("x", 98)+`"`, "e-1", 0))
}

func TestIngest_NothingIsReadBeforeTheSignatureIsChecked(t *testing.T) {
	t.Parallel()
	p := peers()["stripe"]
	read := 0
	p.sender.Events = webhook.ReaderFunc(func(r *webhook.Request) ([]webhook.Event, error) {
		read++
		return []webhook.Event{{ID: []string{"e-1"}, Payload: r.Body}}, nil
	})
	b := setup(t, p.sender, nil)
	b.status(http.StatusUnauthorized, p.with("{", "", foreign))
	require.Zero(t, read)
	b.status(http.StatusOK, p.with("{", "", 0))
	require.Equal(t, 1, read)
}

func TestIngest_AnOutageOfTheReaderAsksForARetry(t *testing.T) {
	t.Parallel()
	p := peers()["stripe"]
	p.sender.Events = webhook.ReaderFunc(func(*webhook.Request) ([]webhook.Event, error) { return nil, dedup.NotNow(http.ErrServerClosed) })
	setup(t, p.sender, nil).status(http.StatusServiceUnavailable, p.request("e-1"))
}

func TestIngest_StoreThatIsDownMakesTheSenderTryAgain(t *testing.T) {
	t.Parallel()
	eachInTime(t, func(t *testing.T, p peer) {
		b := setup(t, p.sender, nil)
		b.store.set(func(context.Context, int) error { return fmt.Errorf("begin: %w", store.ErrUnavailable) })
		response := b.status(http.StatusServiceUnavailable, p.request("e-1"))
		require.Equal(t, "10", response.Header().Get("Retry-After"))
		require.Empty(t, response.Body.String())

		b.store.set(nil)
		time.Sleep(time.Minute)
		b.status(http.StatusOK, p.request("e-1"))
		require.Len(t, b.stored(), 1)
	})
}

func TestIngest_StoreThatIsSlowIsGivenUpBeforeTheSenderGivesUp(t *testing.T) {
	t.Parallel()
	for name, waits := range map[string]time.Duration{"slack": 3 * time.Second, "shopify": 5 * time.Second, "eventbridge": 5 * time.Second, "github": 10 * time.Second, "adyen": 10 * time.Second} {
		p := peers()[name]
		synctest.Test(t, func(t *testing.T) {
			b := setup(t, p.sender, nil)
			b.store.set(func(ctx context.Context, _ int) error {
				<-ctx.Done()
				return ctx.Err()
			})
			began := time.Now()
			b.status(http.StatusServiceUnavailable, p.request("e-1"))
			require.Less(t, time.Since(began), waits, name)
			require.Greater(t, time.Since(began), waits/2, name)
		})
	}
}

func TestIngest_BodyThatDoesNotEndIsGivenUpInTime(t *testing.T) {
	t.Parallel()
	server := httptest.NewServer(setup(t, peers()["stripe"].sender, func(c *webhook.Config) { c.Timeout = 100 * time.Millisecond }))
	defer server.Close()
	body, end := io.Pipe()
	defer end.Close()
	response, err := server.Client().Post(server.URL, "application/json", body)
	require.NoError(t, err)
	defer response.Body.Close()
	require.Equal(t, http.StatusServiceUnavailable, response.StatusCode)
}

func TestIngest_EventThatIsInWorkElsewhereIsNeverAccepted(t *testing.T) {
	t.Parallel()
	p := peers()["stripe"]
	synctest.Test(t, func(t *testing.T) {
		b := setup(t, p.sender, nil)
		inWork, release := make(chan struct{}), make(chan struct{})
		config := b.config
		config.Timeout = time.Hour
		other, err := webhook.New(appendingSlowly{b.store, inWork, release}, config)
		require.NoError(t, err)
		var first int
		var group sync.WaitGroup
		group.Go(func() { first = (&bed{Ingest: other, t: t}).post(p.request("e-1")).Code })
		<-inWork
		b.status(http.StatusServiceUnavailable, p.request("e-1"))
		close(release)
		group.Wait()
		require.Equal(t, http.StatusOK, first)
		b.status(http.StatusOK, p.request("e-1"))
		require.Len(t, b.stored(), 1)
	})
}

// appendingSlowly waits with the claim in hand.
type appendingSlowly struct {
	webhook.Store
	inWork, release chan struct{}
}

func (a appendingSlowly) Append(ctx context.Context, messages ...store.Message) error {
	close(a.inWork)
	<-a.release
	return a.Store.Append(ctx, messages...)
}

func TestIngest_EventWhoseStoringFailedIsStoredByTheNextTry(t *testing.T) {
	t.Parallel()
	p := peers()["stripe"]
	b := setup(t, p.sender, nil)
	broken, err := webhook.New(appendingNothing{b.store}, b.config)
	require.NoError(t, err)
	require.Equal(t, http.StatusServiceUnavailable, (&bed{Ingest: broken, t: t}).post(p.request("e-1")).Code)
	b.status(http.StatusOK, p.request("e-1"))
	require.Len(t, b.stored(), 1)
}

type appendingNothing struct{ webhook.Store }

func (appendingNothing) Append(context.Context, ...store.Message) error {
	return errors.New("disk is full")
}

func TestIngest_ResendAfterThirtyDaysAndARestartIsADuplicate(t *testing.T) {
	t.Parallel()
	p := peers()["stripe"]
	synctest.Test(t, func(t *testing.T) { // the store's clock is the process's
		b := setup(t, p.sender, nil)
		b.status(http.StatusOK, p.request("e-1"))
		time.Sleep(30 * 24 * time.Hour)
		b.restart()
		b.status(http.StatusOK, p.request("e-1"))
		require.Len(t, b.stored(), 1)
	})
}

func TestIngest_TwoEndpointsHaveTheirOwnClaims(t *testing.T) {
	t.Parallel()
	p := peers()["stripe"]
	b := setup(t, p.sender, nil)
	b.status(http.StatusOK, p.request("e-1"))
	b.config.Name = "other endpoint"
	b.restart()
	b.status(http.StatusOK, p.request("e-1"))
	stored := b.stored()
	require.Len(t, stored, 2)
	require.Equal(t, stored[0].Headers[webhook.HeaderID], stored[1].Headers[webhook.HeaderID], "consumers still see one event")
}

func TestIngest_ConsumerOfTheSameNameTakesTheEvent(t *testing.T) {
	t.Parallel()
	b := setup(t, peers()["stripe"].sender, nil)
	b.status(http.StatusOK, peers()["stripe"].request("e-1"))
	same, err := consumer.New(b.store, consumer.Config{Name: b.config.Name, Key: consumer.Metadata(webhook.HeaderID)})
	require.NoError(t, err)
	handled := 0
	for range 2 {
		received := message.NewMessage("", nil)
		received.Metadata = b.stored()[0].Headers
		_, err = same.Middleware(func(*message.Message) ([]*message.Message, error) { handled++; return nil, nil })(received)
		require.NoError(t, err)
	}
	require.Equal(t, 1, handled)
}

func TestIngest_ShowsNoSecretIDOrPayload(t *testing.T) {
	t.Parallel()
	eachInTime(t, func(t *testing.T, p peer) {
		var log bytes.Buffer
		b := setup(t, p.sender, func(c *webhook.Config) {
			c.Logger = slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelDebug}))
		})
		b.status(http.StatusOK, p.request("e-private"))
		b.status(http.StatusUnauthorized, p.signedBy("e-private", foreign))
		b.post(p.with(`[{"e-private": `, "e-private", 0))
		b.post(p.request("e-private\n"))
		b.store.set(func(context.Context, int) error { return store.ErrUnavailable })
		b.status(http.StatusServiceUnavailable, p.request("e-private-2"))
		require.NotEmpty(t, log.String())
		shown := log.String() + fmt.Sprintf("%v %+v %#v %s", b.Ingest, b.Ingest, b.Ingest, b.Ingest) + fmt.Sprintf("%v %+v %#v", p.sender, p.sender, b.config)
		for _, hidden := range append(ours, "e-private", string([]byte{0xaa, 0xaa, 0xbb, 0xbb})) {
			require.NotContains(t, shown, hidden)
		}
	})
}

func TestIngest_StrangersDoNotFillTheLog(t *testing.T) {
	t.Parallel()
	var log bytes.Buffer
	p := peers()["stripe"]
	b := setup(t, p.sender, func(c *webhook.Config) { c.Logger = slog.New(slog.NewTextHandler(&log, nil)) })
	for i := range 100 {
		b.status(http.StatusUnauthorized, p.signedBy(fmt.Sprint(i), foreign))
	}
	require.Equal(t, 1, strings.Count(log.String(), "\n"), log.String())
	require.Contains(t, log.String(), `level=INFO msg="webhook is refused" webhook=endpoint status=401`)
	b.post(p.with(`[`, "e", 0))
	require.Contains(t, log.String(), "status=400", "another kind is told at once")
}

func TestIngest_TellsWhatBecameOfEachEvent(t *testing.T) {
	t.Parallel()
	var kinds []consumer.EventKind
	p := peers()["stripe"]
	b := setup(t, p.sender, func(c *webhook.Config) {
		c.OnEvent = func(_ context.Context, event consumer.Event) { kinds = append(kinds, event.Kind) }
	})
	b.status(http.StatusOK, p.request("e-1"))
	b.status(http.StatusOK, p.request("e-1"))
	require.Equal(t, []consumer.EventKind{consumer.EventClaimed, consumer.EventDuplicate}, kinds)
}

func TestNew_NamesEveryFieldThatIsWrong(t *testing.T) {
	t.Parallel()
	b := setup(t, peers()["stripe"].sender, nil)
	_, err := webhook.New(nil, webhook.Config{})
	require.ErrorContains(t, err, "store: missing")
	_, err = webhook.New(b.store, webhook.Config{Retention: time.Hour, Timeout: -1, MaxBodyBytes: -1})
	for _, field := range []string{"Name", "Topic", "Sender.Name", "Sender.Signature", "Sender.Events", "Retention", "Timeout", "MaxBodyBytes"} {
		require.ErrorContains(t, err, field+":")
	}
	for name, sender := range map[string]webhook.Sender{
		"no secret":     webhook.Stripe(),
		"an empty one":  webhook.GitHub("one", ""),
		"not Base64":    webhook.StandardWebhooks("acme", "whsec_!"),
		"only a prefix": webhook.StandardWebhooks("acme", "v1,whsec_"),
		"a short key":   webhook.StandardWebhooks("acme", "whpk_AAAA"),
		"a private key": webhook.StandardWebhooks("acme", "whsk_AAAA"),
		"not hex":       webhook.Adyen("xyz"),
		"no key":        webhook.SendGrid(),
		"not a key":     webhook.SendGrid("AAAA"),
		"no topic":      webhook.SNS(nil, webhook.Certificates{}),
		"no webhook id": webhook.PayPal("", webhook.Certificates{}),
		"half address":  webhook.Twilio("example.com/hook", "12345"),
		"no audience":   webhook.PubSub("", []string{pusher}, nil),
		"no account":    webhook.PubSub("audience", nil, nil),
		"no state":      webhook.MicrosoftGraph(""),
		"no address":    webhook.HubSpot("", "12345"),
		"no API key":    webhook.Mollie(nil),
		"no header":     webhook.EventBridge(webhook.Token{Values: ours}),
		"no token":      webhook.CloudEvents(webhook.Token{Header: "Authorization"}),
	} {
		_, err := webhook.New(b.store, webhook.Config{Name: "endpoint", Topic: "events", Sender: sender})
		require.ErrorContains(t, err, "Sender.Signature: ", name)
	}
}
