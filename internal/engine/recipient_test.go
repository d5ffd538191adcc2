package engine_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/engine"
)

// handlers is a consumer that is on the handlers of these names.
type handlers []string

func (handlers) OwnNames() []string       { return nil }
func (h handlers) AllNames() []string     { return h }
func (handlers) AnyNamesakes() bool       { return false }
func (handlers) IsUnique(engine.Tag) bool { return true }

func TestLeased_RecordOfAnotherHandlerIsTakenOverOnlyWithoutAnEffect(t *testing.T) {
	for name, c := range map[string]struct {
		first   message
		running handlers
		ends    fate
	}{
		"a success":                       {message{}, handlers{"new"}, reused},
		"a failure whose handler runs":    {message{fails: 1}, handlers{"old", "new"}, reused},
		"a failure whose handler is gone": {message{fails: 1}, handlers{"new"}, done},
		"a charge before such a failure":  {message{first: inTurn(charging(true, dedup.NoEffect(errFlaky)))}, handlers{"new"}, unknown},
		"an unknown outcome":              {message{doubts: 1}, handlers{"new"}, unknown},
	} {
		t.Run(name, func(t *testing.T) {
			simulated(t, leased, func(b *bed) {
				b.config.HasFingerprint, c.first.id = false, "a"
				b.recipient = engine.Recipient{Name: "old", Several: true, Handlers: c.running}
				_ = b.try(c.first)
				b.recipient.Name = "new"
				b.send(message{id: "copy", key: "a", ends: c.ends})
				b.judgeEffects()
				require.Equal(b.t, c.ends, b.fateOf(b.message("copy")))
			})
		})
	}
}

// namesakes is a consumer that is on several functions under one handler name.
type namesakes struct{ handlers }

func (namesakes) AnyNamesakes() bool { return true }

func TestLeased_RecordOfANamesakeIsNeitherADuplicateNorRepeated(t *testing.T) {
	simulated(t, leased, func(b *bed) {
		b.config.HasFingerprint = false
		b.recipient = engine.Recipient{Name: "bill", Tag: engine.TagOf("first", topic), Handlers: namesakes{}}
		b.send(message{id: "a"}, message{id: "own", key: "a"})
		require.Error(b.t, b.try(message{id: "b", doubts: 1, ends: abandoned}))
		b.recipient.Tag = engine.TagOf("second", topic)
		b.send(message{id: "copy", key: "a", ends: reused}, message{id: "other", key: "b", ends: unknown})
		b.judge()
	})
}
