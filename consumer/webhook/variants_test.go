package webhook_test

import (
	"bytes"
	"crypto"
	"crypto/ed25519"
	"crypto/rsa"
	"crypto/sha256"
	"fmt"
	"hash/crc32"
	"log/slog"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer/webhook"
)

func TestGitHub_FormIsStoredAsItsJSON(t *testing.T) {
	t.Parallel()
	p := peers()["github"]
	b := setup(t, p.sender, nil)
	event := `{"title": "a+b & 100% é"}`
	b.stores(1, p.with("payload="+url.QueryEscape(event), "e-1", 0))
	b.stores(0, p.with(event, "e-1", 0))
	require.Equal(t, []string{event}, b.payloads())
}

func TestShopify_WebhookIDNamesWhatHasNoLastingEventID(t *testing.T) {
	t.Parallel()
	for _, prefix := range []string{"X-Shopify-", "Shopify-"} {
		b := setup(t, webhook.Shopify(ours...), nil)
		request := func(id string, secret int) *http.Request {
			return posting("/", "{}", prefix+"Hmac-Sha256", inBase64(mac(sha256.New, secrets[secret], "{}")),
				prefix+"Webhook-Id", id, prefix+"Topic", "customers/redact", prefix+"Shop-Domain", "shop", "Shopify-Event-Id", "e-1")
		}
		b.stores(1, request("w-1", 0))
		b.stores(1, request("w-2", 0))
		b.status(http.StatusUnauthorized, request("w-3", foreign))
		require.Subset(t, b.stored()[0].Headers, map[string]string{webhook.HeaderType: "customers/redact", webhook.HeaderScope: "shop"})
	}
}

func TestSlack_BeingLimitedIsAnEventOfItsTeamAndMinute(t *testing.T) {
	t.Parallel()
	p := peers()["slack"]
	b := setup(t, p.sender, nil)
	const notice = `{"type": "app_rate_limited", "api_app_id": "A1", "team_id": %q, "minute_rate_limited": %d}`
	for _, body := range []string{fmt.Sprintf(notice, "T1", 60), fmt.Sprintf(notice, "T1", 120), fmt.Sprintf(notice, "T2", 60)} {
		b.stores(1, p.with(body, "", 0))
	}
	require.Equal(t, "app_rate_limited", b.stored()[0].Headers[webhook.HeaderType])
}

func TestSlack_LongChallengeIsNotEchoed(t *testing.T) {
	t.Parallel()
	p := peers()["slack"]
	body := fmt.Sprintf(`{"type": "url_verification", "challenge": %q}`, strings.Repeat("x", webhook.MaxChallengeBytes+1))
	require.Empty(t, setup(t, p.sender, nil).status(http.StatusBadRequest, p.with(body, "", 0)).Body.String())
}

func TestSendGrid_TwoGroupsLeftWithinASecondAreTwoEvents(t *testing.T) {
	t.Parallel()
	p := peers()["sendgrid"]
	b := setup(t, p.sender, nil)
	const left = `{"email": "ada@example.com", "timestamp": 1513299570, "event": "group_unsubscribe", "asm_group_id": %d}`
	b.stores(2, p.with(fmt.Sprintf("["+left+","+left+"]", 1, 2), "", 0))
	b.stores(1, p.with(fmt.Sprintf("["+left+","+left+"]", 2, 3), "", 0))
}

func TestStripe_ContextIsTheScopeAndNoPartOfTheID(t *testing.T) {
	t.Parallel()
	p := peers()["stripe"]
	b := setup(t, p.sender, nil)
	b.stores(1, p.with(`{"id": "evt_1", "object": "v2.core.event", "context": "acct_1"}`, "", 0))
	b.stores(0, p.with(`{"id": "evt_1"}`, "", 0))
	require.Subset(t, b.stored()[0].Headers, map[string]string{webhook.HeaderScope: "acct_1", webhook.HeaderID: "6:stripe,0:,5:evt_1"})
}

func TestCloudEvents_SenderThatAsksIsAllowed(t *testing.T) {
	t.Parallel()
	b := setup(t, webhook.CloudEvents(tokens), nil)
	question := posting("/", "", "WebHook-Request-Origin", "eventgrid.azure.net")
	question.Method = http.MethodOptions
	require.Equal(t, http.Header{
		"Webhook-Allowed-Origin": {"eventgrid.azure.net"}, "Webhook-Allowed-Rate": {"*"}, "Allow": {"OPTIONS, POST"},
	}, b.status(http.StatusOK, question).Header())
}

func TestCloudEvents_TokenMayBeInTheQuery(t *testing.T) {
	t.Parallel()
	b := setup(t, webhook.CloudEvents(tokens), nil)
	for token, want := range map[string]int{ours[1]: http.StatusOK, secrets[foreign]: http.StatusUnauthorized, "": http.StatusUnauthorized} {
		b.status(want, posting("/?access_token="+token, "{}", "ce-source", "/shop", "ce-id", "e-1"))
	}
}

func TestStandardWebhooks_PublicKeysAndVersionedSecretsAreTaken(t *testing.T) {
	t.Parallel()
	public, private, err := ed25519.GenerateKey(nil)
	require.NoError(t, err)
	b := setup(t, webhook.StandardWebhooks("acme", "whpk_"+inBase64(public), "v1,whsec_"+ours[0]), nil)
	b.stores(1, peers()["standard webhooks"].request("e-1"))

	at := fmt.Sprint(noon.Unix())
	with := func(id, signature string) *http.Request {
		return posting("/", "{}", "webhook-id", id, "webhook-timestamp", at, "webhook-signature", signature)
	}
	signature := "v1,AAAA v1a,AAAA v1a," + inBase64(ed25519.Sign(private, []byte("e-2."+at+".{}")))
	b.stores(1, with("e-2", signature))
	b.status(http.StatusUnauthorized, with("e-3", signature))
	b.status(http.StatusUnauthorized, with("e-3", "v1,"+inBase64(mac(sha256.New, string(public), "e-3."+at+".{}"))))
	b.config.Now = after(time.Hour)
	b.restart()
	b.status(http.StatusUnauthorized, with("e-2", signature))
}

func TestPayPal_SimulatorIsNamedInTheLogAndCanBeAllowed(t *testing.T) {
	t.Parallel()
	p := peers()["paypal"]
	simulated := func() *http.Request {
		sum := sha256.Sum256(fmt.Appendf(nil, "t-1|%s|WEBHOOK_ID|%d", noon.Format(time.RFC3339), crc32.ChecksumIEEE([]byte(p.body("e-1", 0)))))
		signature, err := rsa.SignPKCS1v15(nil, authority().keys[0], crypto.SHA256, sum[:])
		require.NoError(t, err)
		r := p.request("e-1")
		r.Header.Set("Paypal-Transmission-Sig", inBase64(signature))
		return r
	}
	var log bytes.Buffer
	b := setup(t, p.sender, func(c *webhook.Config) { c.Logger = slog.New(slog.NewTextHandler(&log, nil)) })
	b.status(http.StatusUnauthorized, simulated())
	require.Contains(t, log.String(), "simulator")

	simulator := webhook.PayPal("WEBHOOK_ID", webhook.Certificates{Client: &http.Client{Transport: authority()}})
	b.config.Sender.Signature = webhook.AnyOf{p.sender.Signature, simulator.Signature}
	b.restart()
	b.stores(1, simulated())
	b.stores(1, p.request("e-2"))
}
