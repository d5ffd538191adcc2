package webhook_test

import (
	"cmp"
	"fmt"
	"io"
	"net/http"
	"os"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer/webhook"
	"github.com/oncebox/oncebox/dedup"
)

// each runs a test for every sender.
func each(t *testing.T, test func(t *testing.T, p peer)) {
	t.Helper()
	for name, p := range peers() {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, p)
		})
	}
}

// eachInTime is each, with a clock that is ahead as soon as all wait for it.
func eachInTime(t *testing.T, test func(t *testing.T, p peer)) {
	t.Helper()
	each(t, func(t *testing.T, p peer) {
		synctest.Test(t, func(t *testing.T) { test(t, p) })
	})
}

func TestSenders_EventIsStoredOnceAndADuplicateIsAnsweredAsTheFirst(t *testing.T) {
	t.Parallel()
	each(t, func(t *testing.T, p peer) {
		b := setup(t, p.sender, nil)
		first := b.status(http.StatusOK, p.request("e-1"))
		again := b.status(http.StatusOK, p.request("e-1"))
		require.Equal(t, first.Header(), again.Header())
		require.Equal(t, first.Body.String(), again.Body.String())
		stored := b.stored()
		require.Len(t, stored, 1)
		if p.sender.Name == "microsoftgraph" { // its secret is removed
			require.JSONEq(t, `{"subscriptionId": "s-1", "tenantId": "t-1", "id": "e-1"}`, string(stored[0].Payload))
		} else {
			require.Contains(t, p.body("e-1", 0), string(stored[0].Payload))
		}
		require.Equal(t, "events", stored[0].Topic)
		require.Equal(t, p.sender.Name, stored[0].Headers[webhook.HeaderSender])

		b.status(http.StatusOK, p.request("e-2"))
		stored = b.stored()
		require.Len(t, stored, 2)
		require.NotEqual(t, stored[0].Headers[webhook.HeaderID], stored[1].Headers[webhook.HeaderID])
	})
}

func TestSenders_BadSignatureIsRefusedWithoutDetail(t *testing.T) {
	t.Parallel()
	each(t, func(t *testing.T, p peer) {
		b := setup(t, p.sender, nil)
		requests := []*http.Request{p.signedBy("e-1", foreign)}
		if !p.unsigned {
			changed := p.request("e-1")
			changed.Body = io.NopCloser(strings.NewReader(strings.Replace(p.body("e-1", 0), "e-1", "e-9", 1)))
			requests = append(requests, changed)
		}
		for _, request := range requests {
			require.Empty(t, b.status(http.StatusUnauthorized, request).Body.String())
		}
		require.Empty(t, b.stored())
	})
}

func TestSenders_WhileASecretIsReplacedBothAreValid(t *testing.T) {
	t.Parallel()
	each(t, func(t *testing.T, p peer) {
		b := setup(t, p.sender, nil)
		b.status(http.StatusOK, p.signedBy("e-1", 1))
		require.Len(t, b.stored(), 1)
	})
}

func TestSenders_EventWithoutAnIDIsRefusedAndNeverAnEmptyKey(t *testing.T) {
	t.Parallel()
	each(t, func(t *testing.T, p peer) {
		if p.idOptional {
			return
		}
		b := setup(t, p.sender, nil)
		want := http.StatusBadRequest
		if p.sender.Name == "acme" {
			want = http.StatusUnauthorized // the id is part of what is signed
		}
		b.status(want, p.request(""))
		require.Empty(t, b.stored())
	})
}

func TestSenders_SignedTimeMustBeNow(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"stripe", "standard webhooks", "slack", "hubspot"} {
		p := peers()[name]
		for late, want := range map[time.Duration]int{
			webhook.Tolerance: http.StatusOK, -webhook.Tolerance: http.StatusOK,
			webhook.Tolerance + time.Second: http.StatusUnauthorized, -webhook.Tolerance - time.Second: http.StatusUnauthorized,
		} {
			setup(t, p.sender, func(c *webhook.Config) { c.Now = after(late) }).status(want, p.request("e-1"))
		}
	}
}

func TestSenders_TimeThatIsNotNewOnEveryTryIsNoReasonToRefuse(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"adyen", "paypal", "github", "gitlab", "shopify", "twilio", "sendgrid", "cloudevents", "sns", "eventbridge", "meta", "microsoft graph"} {
		p := peers()[name]
		setup(t, p.sender, func(c *webhook.Config) { c.Now = after(30 * 24 * time.Hour) }).status(http.StatusOK, p.request("e-1"))
	}
}

func TestSenders_RetentionExceedsTheLastTry(t *testing.T) {
	t.Parallel()
	each(t, func(t *testing.T, p peer) {
		config := webhook.Config{Name: "endpoint", Topic: "events", Sender: p.sender, Retention: p.sender.Resends}
		if config.Retention == 0 {
			config.Retention = 30 * 24 * time.Hour
		}
		_, err := webhook.New(setup(t, p.sender, nil).store, config)
		require.ErrorContains(t, err, "Retention")
		config.Retention += time.Second
		_, err = webhook.New(setup(t, p.sender, nil).store, config)
		require.NoError(t, err)
	})
	for name, days := range map[string]time.Duration{"stripe": 30, "adyen": 30, "paypal": 30, "github": 7} {
		require.GreaterOrEqual(t, peers()[name].sender.Resends, days*24*time.Hour)
	}
}

func TestSenders_IDsOfTwoSendersNeverMeet(t *testing.T) {
	t.Parallel()
	seen := make(map[string]string)
	for name, p := range peers() {
		b := setup(t, p.sender, nil)
		b.status(http.StatusOK, p.request("1"))
		id := b.stored()[0].Headers[webhook.HeaderID]
		require.Empty(t, seen[id], "%s has the id of %s", name, seen[id])
		seen[id] = name
		require.True(t, strings.HasPrefix(id, dedup.JoinParts(p.sender.Name)+","), id)
	}
}

func TestSenders_HeaderThatTellsOfARetryDropsNothing(t *testing.T) {
	t.Parallel()
	p := peers()["slack"]
	b := setup(t, p.sender, nil)
	request := p.request("e-1")
	request.Header.Set("X-Slack-Retry-Num", "3")
	request.Header.Set("X-Slack-Retry-Reason", "http_timeout")
	b.status(http.StatusOK, request)
	require.Len(t, b.stored(), 1)
}

func TestSenders_AreDocumentedAsTheyAre(t *testing.T) {
	t.Parallel()
	page, err := os.ReadFile("../../docs/webhooks.md")
	require.NoError(t, err)
	documented := make(map[string]string)
	for _, row := range regexp.MustCompile("(?m)^\\| `(\\w+)`.* \\| (\\d+) days? \\| (\\d+) s \\|$").FindAllStringSubmatch(string(page), -1) {
		documented[strings.ToLower(row[1])] = row[2] + " days, " + row[3] + " s"
	}
	known, all := make(map[string]string), peers()
	all["mollie"] = peer{sender: mollie(nil)}
	for name, p := range all {
		resends, timeout := cmp.Or(p.sender.Resends, 30*24*time.Hour), cmp.Or(p.sender.Timeout, 8*time.Second)
		known[strings.ReplaceAll(name, " ", "")] = fmt.Sprintf("%d days, %d s", int(resends.Hours())/24, int(timeout.Seconds()))
	}
	require.Equal(t, known, documented)
}
