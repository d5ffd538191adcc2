package main

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/testing/dynamotest"
)

func TestMeter_FollowsTheDocumentedRules(t *testing.T) {
	const made, refused = `{}`, `{"__type":"ConditionalCheckFailedException"}`
	put := func(entry string, bytes int) string {
		return fmt.Sprintf(`{"TableName":"t","Item":{"pk":{"S":"a"},"e":{"S":%q},"v":{"S":%q}}}`, entry, strings.Repeat("x", bytes))
	}
	m := newMeter()
	for _, step := range []struct {
		name, operation, body, answer string
		units                         int
	}{
		{"no write", "CreateTable", `{"TableName":"t","KeySchema":[{"AttributeName":"pk"}],"GlobalSecondaryIndexes":[{"KeySchema":[{"AttributeName":"e"}]}]}`, made, 0},
		{"an item and its entry", "PutItem", put("1", 10), made, 1 + 1},
		{"a failed condition", "PutItem", put("2", 10), refused, 1},
		{"2 KB with the same entry", "PutItem", put("1", 1024), made, 2},
		{"the larger item twice, and an entry that moves", "TransactWriteItems", `{"TransactItems":[{"Put":` + put("2", 10) + `}]}`, made, 2*2 + 2},
		{"an update", "UpdateItem", `{"TableName":"t","Key":{"pk":{"S":"a"}},"UpdateExpression":"SET e = :e","ExpressionAttributeValues":{":e":{"S":"3"}}}`, made, 1 + 2},
		{"a deletion", "BatchWriteItem", `{"RequestItems":{"t":[{"DeleteRequest":{"Key":{"pk":{"S":"a"}}}}]}}`, made, 1 + 1},
	} {
		m.note(dynamotest.Request{Operation: step.operation, Body: []byte(step.body)}, []byte(step.answer))
		require.Equal(t, step.units, m.take().units, step.name)
	}
}
