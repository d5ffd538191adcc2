package bed

import (
	"log/slog"

	"github.com/ThreeDotsLabs/watermill"
)

// Quiet is Watermill's logger for errors alone: what others say for each message would be measured, too.
var Quiet watermill.LoggerAdapter = errorsOnly{slog: watermill.NewSlogLogger(slog.Default())}

type errorsOnly struct {
	watermill.NopLogger
	slog watermill.LoggerAdapter
}

func (l errorsOnly) Error(msg string, err error, fields watermill.LogFields) {
	l.slog.Error(msg, err, fields)
}

func (l errorsOnly) With(fields watermill.LogFields) watermill.LoggerAdapter {
	return errorsOnly{slog: l.slog.With(fields)}
}
