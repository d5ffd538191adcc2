package subscription

import (
	"github.com/ThreeDotsLabs/watermill"

	"github.com/oncebox/oncebox/internal/logs"
)

// Logger returns logger or, if it is nil, one that writes to the current slog.Default.
func Logger(logger watermill.LoggerAdapter) watermill.LoggerAdapter {
	if logger == nil {
		return watermill.NewSlogLogger(logs.Or(nil))
	}
	return logger
}

// Log is a subscription's logger. It suppresses repeated lines, as during a broker outage.
type Log struct {
	watermill.LoggerAdapter
	away  logs.Outage
	tally logs.Tally
}

// NewLog returns a Log that adds the fields in about to each line.
func NewLog(to watermill.LoggerAdapter, about watermill.LogFields) *Log {
	return &Log{LoggerAdapter: to.With(about)}
}

// Broker records the result of contacting the broker, and logs the start and the end of an outage.
func (l *Log) Broker(err error) {
	if err != nil {
		if l.away.Failed() {
			l.Error("Broker is unavailable; its messages wait", err, nil)
		}
	} else if took, ends := l.away.Worked(); ends {
		l.Info("Broker is back", watermill.LogFields{"after": took})
	}
}

// Fault logs a recurring error, at most once a minute for each kind.
func (l *Log) Fault(kind, text string, err error, fields watermill.LogFields) {
	times := l.tally.Due(kind)
	if times > 1 {
		fields = fields.Add(watermill.LogFields{"times": times})
	}
	if times > 0 {
		l.Error(text, err, fields)
	}
}

// Warn logs what needs nobody, and should not happen often. Watermill's loggers have no such level, and get it as Info.
func (l *Log) Warn(text string, fields watermill.LogFields) {
	if to, ok := l.LoggerAdapter.(interface {
		Warn(text string, fields watermill.LogFields)
	}); ok {
		to.Warn(text, fields)
	} else {
		l.Info(text, fields)
	}
}
