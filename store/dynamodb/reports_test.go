package dynamodb_test

import (
	"bytes"
	"encoding/json"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	sdk "github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/testing/dynamotest"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/dynamodb"
)

// readUnits returns what do costs at most: a unit for each key that it asks for, and for each further 4 KB of an answer. A query of
// an index costs half as much.
func (b *bed) readUnits(do func()) int {
	var halves atomic.Int64
	b.wire.Edit(func(request dynamotest.Request, answer []byte) []byte {
		blocks := len(answer) / 4096
		switch request.Operation {
		case "GetItem", "BatchGetItem":
			halves.Add(2 * int64(bytes.Count(request.Body, []byte(`"pk"`))+blocks))
		case "Query":
			var query struct{ IndexName string }
			assert.NoError(b.t, json.Unmarshal(request.Body, &query))
			halves.Add(int64(1 + blocks))
			if query.IndexName == "" {
				halves.Add(int64(1 + blocks))
			}
		}
		return answer
	})
	defer b.wire.Edit(nil)
	do()
	return int(halves.Load() / 2)
}

// reportAs sends a report in the name of an instance that is so far behind.
func (b *bed) reportAs(instance int, report store.Report, behind time.Duration) {
	now, err := b.Now(b.t.Context())
	assert.NoError(b.t, err)
	report.Process, report.Clock, report.Stamp = [16]byte{1, byte(instance >> 8 & 255), byte(instance & 255)}, now, now.Add(-behind)
	assert.NoError(b.t, b.ReportConsumer(b.t.Context(), report))
}

func (b *bed) behind() time.Duration {
	view, err := b.Overview(b.t.Context())
	require.NoError(b.t, err)
	return view.Consumers[0].Behind.Round(time.Hour)
}

func (b *bed) findReports(which store.ReportSet) []store.Reported {
	found, err := b.FindReports(b.t.Context(), "", which)
	require.NoError(b.t, err)
	return found
}

// lookUnits is more than any look at one consumer may cost.
const lookUnits = 50

func TestReports_ReadsDoNotGrowWithInstancesThatHaveEnded(t *testing.T) {
	t.Parallel()
	observer := billing
	observer.Shadow = true
	for name, c := range map[string]struct {
		report    store.Report
		instances int
	}{
		"a consumer":  {store.Report{Consumer: billing}, 400},
		"an observer": {store.Report{Consumer: observer}, 80},
		"a job":       {store.Report{Consumer: billing, Settings: store.Settings{Job: &store.JobReport{Schedule: "@daily"}}}, 80},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := open(t, dynamodb.Config{})
			cheap := func(what string, do func()) {
				units := b.readUnits(do)
				t.Log(what, units)
				require.Less(t, units, lookUnits, what)
			}
			for i := range c.instances {
				report, behind := c.report, time.Duration(0)
				switch i {
				case 40:
					behind = time.Hour
				case 50:
					report.Settings.Types = "another deployment's"
				}
				b.reportAs(i, report, behind)
			}
			cheap("overview", func() { require.Equal(t, time.Hour, b.behind()) })
			cheap("deployments", func() { require.Len(t, b.findReports(store.ReportsDistinct), 2) })
			require.Len(t, b.findReports(store.ReportsCurrent), c.instances, "they may all be running")

			b.Advance(time.Hour)
			require.NoError(t, b.RetireConsumer(t.Context(), store.RetireOrder{Consumer: billing.Name, Who: "ops", Why: "test"}))
			for _, which := range []store.ReportSet{store.ReportsCurrent, store.ReportsAll} {
				cheap(string(which), func() { require.True(t, b.findReports(which)[0].Settings.Retired) })
			}

			b.reportAs(c.instances, c.report, 0)
			cheap("overview beside a new instance", func() { require.Zero(t, b.behind()) })
			cheap("all beside a new instance", func() { b.findReports(store.ReportsAll) })
			require.Len(t, b.findReports(store.ReportsDistinct), 3)
		})
	}
}

func TestReports_InstancesThatStartTogetherDoNotEachReadAll(t *testing.T) {
	t.Parallel()
	b := open(t, dynamodb.Config{})
	var starting sync.WaitGroup
	for i := range 60 {
		instance := b.another()
		starting.Go(func() { instance.reportAs(i, store.Report{Consumer: billing}, time.Duration(i)*time.Hour) })
	}
	starting.Wait()
	require.Equal(t, 59*time.Hour, b.behind())
	start := func(i int) int {
		instance := b.another()
		return instance.readUnits(func() { instance.reportAs(i, store.Report{Consumer: billing}, 0) })
	}
	require.Less(t, min(start(60), start(61)), 10, "one instance a minute reads all")
}

func TestReports_ThoseOfAnEarlierReleaseCount(t *testing.T) {
	t.Parallel()
	b, earlier, report := open(t, dynamodb.Config{}), open(t, dynamodb.Config{}), store.Report{Consumer: billing}
	for i := range 60 {
		b.reportAs(i, report, 0)
	}
	// An earlier release writes the same two items, with revisions that have no mark, and nothing else.
	earlier.reportAs(60, report, time.Hour)
	written, err := earlier.scan(t.Context(), aws.String(earlier.Table()))
	require.NoError(t, err)
	for _, one := range written {
		name, ok := one["pk"].(*types.AttributeValueMemberS)
		if ok && strings.HasPrefix(name.Value, "w") {
			one["rev"] = &types.AttributeValueMemberN{Value: "7"}
			_, err := b.client.PutItem(t.Context(), &sdk.PutItemInput{TableName: aws.String(b.Table()), Item: one})
			require.NoError(t, err)
		}
	}
	require.Equal(t, time.Hour, b.behind())
	b.reportAs(0, report, 0)
	require.Equal(t, time.Hour, b.behind())
	b.Advance(2 * time.Minute)
	b.reportAs(0, report, 0)
	require.Less(t, b.readUnits(func() { require.Equal(t, time.Hour, b.behind()) }), lookUnits)
}

func TestReports_TheLagAndTheLastRunOfASilentInstanceStayAmongMany(t *testing.T) {
	t.Parallel()
	b, report := open(t, dynamodb.Config{}), store.Report{Consumer: billing, Settings: store.Settings{Job: new(store.JobReport)}}
	for i := 1; i < 40; i++ {
		b.reportAs(i, report, 2*time.Hour)
	}
	failed := report
	failed.Settings.Job = &store.JobReport{Last: store.JobRun{Ended: time.Now(), Failed: true}}
	b.reportAs(0, report, time.Hour)
	b.reportAs(40, failed, 0)
	for i := 1; i < 40; i++ {
		b.reportAs(i, report, 0)
	}
	b.Advance(2 * time.Minute)
	b.reportAs(1, report, 0)
	require.Equal(t, time.Hour, b.behind())

	b.Advance(time.Hour)
	b.reportAs(1, report, 0)
	current := b.findReports(store.ReportsCurrent)
	require.Len(t, current, 2)
	require.True(t, current[1].Settings.Job.Last.Failed)
}
