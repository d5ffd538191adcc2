package webhook_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer/webhook"
)

func notification(secret int, more string) string {
	return fmt.Sprintf(`{"subscriptionId": "s-1", "tenantId": "t-1", "clientState": %q, %s}`, secrets[secret], more)
}

func notifying(notifications ...string) *http.Request {
	return posting("/", `{"value": [`+strings.Join(notifications, ",")+`]}`)
}

func TestMicrosoftGraph_ValidationTokenIsEchoedDecoded(t *testing.T) {
	t.Parallel()
	b := setup(t, webhook.MicrosoftGraph(ours...), nil)
	require.Equal(t, "Validation: Request-Id: 7", b.status(http.StatusOK, posting("/?a=1&validationToken=Validation%3a+Request-Id%3a+7", "")).Body.String())
}

func TestMicrosoftGraph_NoChangeIsTakenForAnEarlierOne(t *testing.T) {
	t.Parallel()
	b := setup(t, webhook.MicrosoftGraph(ours...), nil)
	const mail = `"changeType": "updated", "resourceData": {"id": "m-1", "@odata.etag": %q}, "subscriptionExpirationDateTime": %q`
	b.stores(1, notifying(notification(0, fmt.Sprintf(mail, "v1", "Monday"))))
	b.stores(1, notifying(notification(0, fmt.Sprintf(mail, "v1", "Friday")), notification(0, fmt.Sprintf(mail, "v2", "Friday"))))
	for range 2 {
		b.status(http.StatusOK, notifying(notification(0, `"changeType": "updated", "resource": "me/drive/root", "resourceData": null`)))
		b.status(http.StatusOK, notifying(notification(0, `"lifecycleEvent": "missed"`)))
	}
	require.Len(t, b.stored(), 6)
	require.Subset(t, b.stored()[5].Headers, map[string]string{webhook.HeaderType: "missed", webhook.HeaderScope: "t-1"})
}

func TestMicrosoftGraph_EachNotificationNeedsItsClientState(t *testing.T) {
	t.Parallel()
	b := setup(t, webhook.MicrosoftGraph(ours...), nil)
	genuine := notification(0, `"id": "1"`)
	b.status(http.StatusUnauthorized, notifying())
	b.status(http.StatusBadRequest, notifying(notification(foreign, `"id": "2"`), genuine, `{"subscriptionId": "s-1", "clientState": null}`))
	require.Equal(t, []string{`{"subscriptionId":"s-1","tenantId":"t-1","id":"1"}`}, b.payloads())
}
