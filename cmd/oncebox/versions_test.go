package main

import (
	"encoding/json"
	"log/slog"
	"strconv"
	"strings"
	"testing"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/cmd/internal/cli"
	"github.com/oncebox/oncebox/consumer"
)

// versioned is a consumer of one entity.
type versioned struct {
	deliver func(versions ...int)
	ran     []string
	log     strings.Builder
}

// goStale applies a version that is far too high, and delivers lower ones for an hour.
func (b *bed) goStale() *versioned {
	b.t.Helper()
	v := new(versioned)
	c, err := consumer.New(b.Store, consumer.Config{
		Name: "plans", Key: consumer.Metadata("id"), Logger: slog.New(slog.NewTextHandler(&v.log, nil)),
		Version: func(msg *message.Message) (string, int64, error) {
			version, err := strconv.ParseInt(msg.UUID, 10, 64)
			return "secret-account", version, err
		},
	})
	require.NoError(b.t, err)
	handle := c.Middleware(func(msg *message.Message) ([]*message.Message, error) {
		v.ran = append(v.ran, msg.UUID)
		return nil, nil
	})
	v.deliver = func(versions ...int) {
		for _, version := range versions {
			msg := message.NewMessage(strconv.Itoa(version), nil)
			msg.Metadata.Set("id", msg.UUID)
			_, err := handle(msg)
			require.NoError(b.t, err)
		}
	}
	v.deliver(1000, 1, 2)
	b.changeDeferred(`UPDATE oncebox.inbox_stale SET first_at = first_at - interval '1 hour'`)
	v.deliver(3)
	return v
}

func TestVersions_AnEntityThatStaysStaleIsShownUntilItIsReset(t *testing.T) {
	b := setup(t)
	v := b.goStale()
	out, _ := b.do(cli.StatusFound, "stuck")
	require.Regexp(t, `all stale +plans +1 `, out)
	out, _ = b.do(0, "versions", "list", "--at-least", "3", "--json")
	var listed []struct{ Entity string }
	require.NoError(t, json.Unmarshal([]byte(out), &listed))
	entity := listed[0].Entity
	require.Equal(t, 1, strings.Count(v.log.String(), "entity="+entity))
	require.NotContains(t, v.log.String()+out, "secret")

	for _, wrong := range [][]string{{}, {"--all", entity}, {"secret-account"}} {
		b.do(cli.StatusWrongUse, append([]string{"versions", "reset", "--consumer", "plans", "--why", "wrong clock"}, wrong...)...)
	}
	b.do(0, "versions", "reset", "--consumer", "plans", "--all", "--dry-run")
	v.deliver(4)
	out, _ = b.do(0, "versions", "reset", "--consumer", "plans", "--why", "wrong clock", entity)
	require.Contains(t, out, "reset: 1 version")
	b.do(0, "stuck")
	v.deliver(5)
	require.Equal(t, []string{"1000", "5"}, v.ran)
	out, _ = b.do(0, "trail")
	require.Contains(t, out, "reset versions")
}

func TestVersions_LateEventsNeedNoOperator(t *testing.T) {
	b := setup(t)
	v := b.goStale()
	v.deliver(2000, 11, 12, 13, 14) // a burst
	b.do(0, "stuck")
	v.deliver(3000, 21, 22) // few, far apart
	b.changeDeferred(`UPDATE oncebox.inbox_stale SET first_at = first_at - interval '1 hour'`)
	b.do(0, "stuck")
}
