package amqp

import (
	"context"
	"encoding/json"
	"io"
	"net/http"
	"slices"

	"github.com/ThreeDotsLabs/watermill"

	"github.com/oncebox/oncebox/internal/reach"
)

// binding is the management API's description of one.
type binding struct {
	Source string `json:"source"`
}

// warnIfUnbound logs if the queue is known not to be bound to the exchange that a service expects. It refuses nothing, since
// other exchanges may lie between the two.
func (c Config) warnIfUnbound(ctx context.Context, exchange string) {
	if exchange == "" || c.ManagementURL == "" {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, openTimeout)
	defer cancel()
	if all := c.bindings(ctx); len(all) > 0 && !slices.Contains(all, binding{exchange}) {
		c.Logger.Error("Queue is not bound to the exchange of its topic, so it may get no messages: bind it, or set the broker's Create", nil,
			watermill.LogFields{"queue": c.Queue, "exchange": exchange})
	}
}

// expectedExchange returns the exchange that a service has named in ctx, or "".
func expectedExchange(ctx context.Context) string {
	name, _ := ctx.Value(reach.Exchange{}).(string)
	return name
}

// bindings returns those of the queue, which include that of the default exchange, or nil if the API does not tell.
func (c Config) bindings(ctx context.Context) (all []binding) {
	request, err := c.askForQueue(ctx)
	if err != nil {
		return nil
	}
	request.URL = request.URL.JoinPath("bindings")
	by, err := c.transport(request.URL.Hostname())
	if err != nil {
		return nil
	}
	answer, err := (&http.Client{Transport: by}).Do(request)
	if err != nil {
		return nil
	}
	defer answer.Body.Close()
	if answer.StatusCode != http.StatusOK || json.NewDecoder(io.LimitReader(answer.Body, maxAnswer)).Decode(&all) != nil {
		return nil
	}
	return all
}
