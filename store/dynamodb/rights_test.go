package dynamodb_test

import (
	"context"
	"encoding/json"
	"io"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	sdk "github.com/aws/aws-sdk-go-v2/service/dynamodb"
	smithyhttp "github.com/aws/smithy-go/transport/http"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/testing/dynamotest"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/dynamodb"
)

// inManual returns the block of JSON that has a word.
func inManual(t *testing.T, word string) string {
	t.Helper()
	page, err := os.ReadFile("../../docs/dynamodb.md")
	require.NoError(t, err)
	found := regexp.MustCompile("```json\n([^`]*" + word + "[^`]*)```").FindSubmatch(page)
	require.NotNil(t, found, word)
	return string(found[1])
}

// refusing returns a store on the bed's table, whose requests for some operations get this answer.
func (b *bed) refusing(status int, body string, operations ...string) *dynamodb.Store {
	st, err := dynamodb.New(connect(b.t, b.wire, dynamodb.Guard, func(o *sdk.Options) {
		o.HTTPClient = smithyhttp.ClientDoFunc(func(request *http.Request) (*http.Response, error) {
			if _, operation, _ := strings.Cut(request.Header.Get("X-Amz-Target"), "."); slices.Contains(operations, operation) {
				return &http.Response{StatusCode: status, Header: http.Header{}, Body: io.NopCloser(strings.NewReader(body)), Request: request}, nil
			}
			return b.wire.Do(request)
		})
	}), b.config)
	require.NoError(b.t, err)
	return st
}

// The source is read, since no scene would be sure to reach a new request.
func TestManual_ThePolicyNamesEveryActionThatIsSentAndNoOther(t *testing.T) {
	t.Parallel()
	// A transaction needs the rights for its actions; see "Using IAM with DynamoDB transactions" in the Developer Guide.
	ofTransactions := map[string][]string{"TransactWriteItems": {"PutItem", "DeleteItem"}, "TransactGetItems": {"GetItem"}}
	files, err := filepath.Glob("*.go")
	require.NoError(t, err)
	sent := make(map[string]bool)
	for _, file := range slices.DeleteFunc(files, func(name string) bool { return strings.HasSuffix(name, "_test.go") }) {
		source, err := os.ReadFile(file)
		require.NoError(t, err)
		for _, found := range regexp.MustCompile(`(?:&|new\()sdk\.(\w+)Input|client\.([A-Z]\w+)|types\.(ConditionCheck)\{`).FindAllStringSubmatch(string(source), -1) {
			operation := strings.Replace(strings.Join(found[1:], ""), "ConditionCheck", "ConditionCheckItem", 1)
			actions, is := ofTransactions[operation]
			if !is {
				actions = []string{operation}
			}
			for _, action := range actions {
				sent["dynamodb:"+action] = true
			}
		}
	}
	delete(sent, "dynamodb:Options") // that method of the client sends nothing
	var policy struct {
		Statement []struct{ Action, Resource []string }
	}
	require.NoError(t, json.Unmarshal([]byte(inManual(t, "Statement")), &policy))
	allowed := make(map[string][]string)
	for _, one := range policy.Statement {
		for _, resource := range one.Resource {
			_, table, _ := strings.Cut(resource, ":table/")
			allowed[table] = append(allowed[table], one.Action...)
		}
	}
	require.ElementsMatch(t, slices.Collect(maps.Keys(sent)), allowed[dynamodb.DefaultTable])
	require.Contains(t, allowed[dynamodb.DefaultTable+"/index/*"], "dynamodb:Query")
	require.Subset(t, allowed["invoices"], []string{"dynamodb:PutItem", "dynamodb:UpdateItem", "dynamodb:DeleteItem", "dynamodb:ConditionCheckItem"})
}

func TestManual_HasTheTableThatPrepareCreates(t *testing.T) {
	t.Parallel()
	b := open(t, dynamodb.Config{})
	other := (&bed{t: t, config: dynamodb.Config{Table: b.Table() + "-missing"}}).another()
	var created string
	other.wire.Inject(func(asked dynamotest.Request) dynamotest.Fault {
		if asked.Operation != "CreateTable" {
			return ""
		}
		created = strings.Replace(string(asked.Body), other.Table(), dynamodb.DefaultTable, 1)
		return dynamotest.Unsent
	})
	require.Error(t, other.Prepare(t.Context()))
	require.JSONEq(t, created, inManual(t, "KeySchema"))
}

func TestPrepare_NeedsNoRightToChangeATableThatIsReady(t *testing.T) {
	t.Parallel()
	b := open(t, dynamodb.Config{})
	const denied = `{"__type":"AccessDeniedException"}`
	require.NoError(t, b.refusing(http.StatusBadRequest, denied, "CreateTable", "UpdateTimeToLive").Prepare(t.Context()))
	require.NoError(t, b.refusing(http.StatusBadRequest, denied, "CreateTable", "UpdateTimeToLive", "DescribeTimeToLive").Prepare(t.Context()))
	b.config.Table += "-missing"
	require.ErrorIs(t, b.refusing(http.StatusBadRequest, denied, "CreateTable").Prepare(t.Context()), store.ErrNoRights)
}

func TestCommit_ThatIsTooLargeIsTheHandlersFault(t *testing.T) {
	t.Parallel()
	b, large := open(t, dynamodb.Config{}), strings.Repeat("x", 350_000)
	unit, ctx := b.begin("1")
	for range 6 {
		require.NoError(t, b.Append(ctx, note("", large)))
		require.NoError(t, dynamodb.Add(ctx, b.entry(large)))
	}
	err := unit.Commit(t.Context())
	require.ErrorContains(t, err, "4 MB")
	require.True(t, b.Classify(err).Counted())
	require.Zero(t, b.wire.Counts()["TransactWriteItems"])

	for _, body := range []string{"", "<html>Request Entity Too Large</html>"} {
		st := b.refusing(http.StatusRequestEntityTooLarge, body, "TransactWriteItems")
		err = st.Transact(t.Context(), func(_ context.Context, tx *dynamodb.Tx) error { return tx.Add(b.entry("x")) })
		require.ErrorIs(t, err, store.ErrAborted)
		require.True(t, b.Classify(err).Counted())
	}
}
