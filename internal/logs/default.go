// Package logs keeps oncebox's logs short and useful: a missing logger falls back to [slog.Default], an outage logs two
// lines, and events that outsiders can trigger are counted.
package logs

import (
	"context"
	"log/slog"
	"slices"
)

// Or returns logger or, if it is nil, a logger that resolves [slog.Default] on every call, since programs may set the
// default after creating their consumers.
func Or(logger *slog.Logger) *slog.Logger {
	if logger != nil {
		return logger
	}
	return slog.New(byDefault{})
}

// byDefault is the default logger's handler, with what was added.
type byDefault struct {
	added []func(slog.Handler) slog.Handler
}

func (d byDefault) Enabled(ctx context.Context, level slog.Level) bool {
	return slog.Default().Enabled(ctx, level)
}

func (d byDefault) Handle(ctx context.Context, record slog.Record) error {
	to := slog.Default().Handler()
	for _, add := range d.added {
		to = add(to)
	}
	return to.Handle(ctx, record)
}

func (d byDefault) WithAttrs(attributes []slog.Attr) slog.Handler {
	return d.and(func(to slog.Handler) slog.Handler { return to.WithAttrs(attributes) })
}

func (d byDefault) WithGroup(name string) slog.Handler {
	return d.and(func(to slog.Handler) slog.Handler { return to.WithGroup(name) })
}

func (d byDefault) and(add func(slog.Handler) slog.Handler) byDefault {
	return byDefault{append(slices.Clip(d.added), add)}
}
