package oncebox

import (
	"context"
	"errors"
	"log/slog"

	"github.com/ThreeDotsLabs/watermill"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/internal/logs"
	"github.com/oncebox/oncebox/internal/triage"
)

// failures is the logger of a service's router. The router's own lines have the ID of each nacked message and the whole
// text of its error, which may quote the payload.
type failures struct {
	watermill.NopLogger
	to    *slog.Logger
	tally *logs.Tally
}

func (f failures) With(watermill.LogFields) watermill.LoggerAdapter { return f }

// Error logs a failed run with the data in its error masked, at most once a minute for each consumer and cause.
func (f failures) Error(_ string, err error, fields watermill.LogFields) {
	name, ofMessage := fields["handler_name"].(string)
	if !ofMessage || err == nil || errors.Is(err, consumer.ErrBusy) { // the service reports the rest itself
		return
	}
	cause := triage.Pattern(err.Error())
	f.tally.Log(context.Background(), f.to, slog.LevelWarn, name+" "+cause, "message has failed, and is redelivered", "consumer", name, "cause", cause)
}
