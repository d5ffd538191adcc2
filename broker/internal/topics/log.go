package topics

import (
	"log/slog"

	"github.com/ThreeDotsLabs/watermill"
)

// LoggerFor returns the logger of a service's subscriber. Unlike Watermill's, it can also warn.
func LoggerFor(to *slog.Logger) watermill.LoggerAdapter {
	return warning{watermill.NewSlogLogger(to), to}
}

type warning struct {
	watermill.LoggerAdapter
	to *slog.Logger
}

// With keeps the ability to warn.
func (w warning) With(fields watermill.LogFields) watermill.LoggerAdapter {
	to := w.to
	for name, value := range fields {
		to = to.With(name, value)
	}
	return LoggerFor(to)
}

// Warn is the role that package subscription looks for.
func (w warning) Warn(text string, fields watermill.LogFields) {
	var pairs []any
	for name, value := range fields {
		pairs = append(pairs, name, value)
	}
	w.to.Warn(text, pairs...)
}
