package store_test

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/store"
)

// The page of the package counts the methods that a new backend needs.
func TestPort_IsAsSmallAsItsPageSays(t *testing.T) {
	t.Parallel()
	methods := func(roles ...reflect.Type) (count int) {
		for _, role := range roles {
			count += role.NumMethod()
		}
		return count
	}
	page, err := os.ReadFile("doc.go")
	require.NoError(t, err)
	base, appender := methods(reflect.TypeFor[store.Base]()), methods(reflect.TypeFor[store.Appender]())
	for tier, count := range map[string]int{
		"Base":          base,
		"Leased":        methods(reflect.TypeFor[store.Records](), reflect.TypeFor[store.ProviderCalls]()),
		"Transactional": methods(reflect.TypeFor[store.Inbox](), reflect.TypeFor[store.Unit]()) - base + appender,
		"Endpoints":     methods(reflect.TypeFor[store.Answering](), reflect.TypeFor[store.RecordUnit]()),
		"Relay":         methods(reflect.TypeFor[store.Outbox](), reflect.TypeFor[store.Canceler]()) - appender,
		"Sagas":         methods(reflect.TypeFor[store.Sagas]()),
		"Service":       methods(reflect.TypeFor[store.Lifecycle]()), // it embeds Contracts
		"Flow": methods(
			reflect.TypeFor[store.Deferring](), reflect.TypeFor[store.Versioned](), reflect.TypeFor[store.Turns](),
			reflect.TypeFor[store.Marking](), reflect.TypeFor[store.Drops](), reflect.TypeFor[store.DeferralReader](), reflect.TypeFor[store.Staleness]()),
		"Operating": methods( // Sweeping embeds Forgetting, Repairs embeds RecordLister, and Erasing embeds Expiring
			reflect.TypeFor[store.Sweeping](), reflect.TypeFor[store.Watched](), reflect.TypeFor[store.Resolver](),
			reflect.TypeFor[store.DeadLetters](), reflect.TypeFor[store.Repairs](), reflect.TypeFor[store.Distrusting](),
			reflect.TypeFor[store.Operator](), reflect.TypeFor[store.Forecasting](), reflect.TypeFor[store.Auditing](),
			reflect.TypeFor[store.Erasing](), reflect.TypeFor[store.Releasing](), reflect.TypeFor[store.Streaming](), reflect.TypeFor[store.Excluding]()),
		"Attention": methods(
			reflect.TypeFor[store.ReportFinder](), reflect.TypeFor[store.ParkedCounter](), reflect.TypeFor[store.Retiring](),
			reflect.TypeFor[store.SagaTimers](), reflect.TypeFor[store.DeferralOperator](),
			reflect.TypeFor[store.Grouping](), reflect.TypeFor[store.ConsumerRetiring]()),
		"Speed and hints": methods(
			reflect.TypeFor[store.Batches](), reflect.TypeFor[store.Batch](), reflect.TypeFor[store.Onward](), reflect.TypeFor[store.RetryReader](),
			reflect.TypeFor[store.HoldupReader](), reflect.TypeFor[store.Limited](), reflect.TypeFor[store.Bounded](), reflect.TypeFor[store.Checking](),
			reflect.TypeFor[store.Watchful](), reflect.TypeFor[store.Advising](), reflect.TypeFor[store.Leftovers](), reflect.TypeFor[store.Tracking](),
			reflect.TypeFor[store.Blaming](), reflect.TypeFor[store.Finishing](), reflect.TypeFor[store.OnSQL](), reflect.TypeFor[store.Encrypting](),
			reflect.TypeFor[store.Probing](), reflect.TypeFor[store.Listening](), reflect.TypeFor[store.Idling](), reflect.TypeFor[store.BatchDeferring]()),
	} {
		says := fmt.Sprintf("// %s (%d)", tier, count)
		require.True(t, bytes.Contains(page, []byte(says)), "doc.go does not say %q", says)
	}
}

func TestPort_PageNamesEveryRole(t *testing.T) {
	t.Parallel()
	page, err := os.ReadFile("doc.go")
	require.NoError(t, err)
	tiers, _, _ := bytes.Cut(page, []byte("# Roles that carry a promise"))
	files, err := filepath.Glob("*.go")
	require.NoError(t, err)
	for _, file := range files {
		source, err := os.ReadFile(file)
		require.NoError(t, err)
		for _, role := range regexp.MustCompile(`(?m)^type ([A-Z]\w*) interface`).FindAllSubmatch(source, -1) {
			require.True(t, bytes.Contains(tiers, fmt.Appendf(nil, "[%s]", role[1])), "%s is in no tier", role[1])
		}
	}
}
