package main

import (
	"encoding/json"
	"maps"
	"strings"
	"sync"

	"github.com/oncebox/oncebox/internal/testing/dynamotest"
)

// usage is what requests have cost. Of all requests, some are writing; of all write units, some are of indexes.
type usage struct{ requests, writing, units, ofIndexes int }

// meter computes write units from requests, by "DynamoDB read and write operations" in the Developer Guide: a write costs one for
// each KB of the item, before or after, whichever is larger; twice that in a transaction; and the same if its condition fails.
// Each entry that is put into an index or removed from it costs one more. For that it keeps a copy of the tables.
type meter struct {
	mu     sync.Mutex // guards the rest
	tables map[string]schema
	items  map[string]item
	used   usage
}

func newMeter() *meter { return &meter{tables: make(map[string]schema), items: make(map[string]item)} }

type keySchema []struct{ AttributeName string }

type schema struct {
	KeySchema              keySchema
	GlobalSecondaryIndexes []struct{ KeySchema keySchema }
}

// item has the types of attribute that the store uses.
type item map[string]struct {
	S, N string
	B    []byte
}

func (it item) size() (bytes int) {
	for name, value := range it {
		bytes += len(name) + len(value.S) + len(value.B)
		if value.N != "" {
			bytes += (len(value.N)+1)/2 + 1
		}
	}
	return bytes
}

// key is empty if the item lacks an attribute of it.
func (it item) key(by keySchema) (key string) {
	for _, part := range by {
		value, has := it[part.AttributeName]
		if !has {
			return ""
		}
		key += value.S + "\n"
	}
	return key
}

// write puts an item, updates it, or with only a key deletes it.
type write struct {
	TableName, UpdateExpression          string
	Item, Key, ExpressionAttributeValues item
}

// note is for [dynamotest.Client.Edit].
func (m *meter) note(asked dynamotest.Request, answer []byte) []byte {
	var request struct {
		write
		schema
		TransactItems []map[string]write
	}
	var batch struct{ RequestItems map[string][]map[string]write }
	var refusal struct {
		Type string `json:"__type"`
	}
	_, _ = json.Unmarshal(asked.Body, &request), json.Unmarshal(answer, &refusal) // what they lack stays empty
	m.mu.Lock()
	defer m.mu.Unlock()
	made, before := refusal.Type == "", m.used.units
	switch asked.Operation {
	case "CreateTable":
		m.tables[request.TableName] = request.schema
	case "PutItem", "UpdateItem", "DeleteItem":
		m.charge(request.write, 1, made)
	case "TransactWriteItems":
		for _, action := range request.TransactItems {
			for kind, one := range action {
				m.charge(one, 2, made && kind != "ConditionCheck")
			}
		}
	case "BatchWriteItem":
		_ = json.Unmarshal(asked.Body, &batch) // the SDK has written it
		for table, actions := range batch.RequestItems {
			for _, action := range actions {
				m.charge(write{TableName: table, Item: action["PutRequest"].Item, Key: action["DeleteRequest"].Key}, 1, made)
			}
		}
	}
	if m.used.requests++; m.used.units > before {
		m.used.writing++
	}
	return answer
}

func (m *meter) charge(w write, perKB int, made bool) {
	table := m.tables[w.TableName]
	id := w.TableName + " " + w.Item.key(table.KeySchema) + w.Key.key(table.KeySchema)
	was, is := m.items[id], w.Item
	if w.UpdateExpression != "" { // the store names each value as its attribute
		is = maps.Clone(w.Key)
		maps.Copy(is, was)
		for name, value := range w.ExpressionAttributeValues {
			is[strings.TrimPrefix(name, ":")] = value
		}
	}
	m.used.units += perKB * ((max(was.size(), is.size(), 1) + 1023) / 1024)
	if !made {
		return
	}
	m.items[id] = is
	for _, index := range table.GlobalSecondaryIndexes {
		removed, put := was.key(index.KeySchema), is.key(index.KeySchema)
		for _, entry := range []string{removed, put} {
			if entry != "" && removed != put {
				m.used.units++
				m.used.ofIndexes++
			}
		}
	}
}

// take returns the usage since the last call.
func (m *meter) take() (used usage) {
	m.mu.Lock()
	defer m.mu.Unlock()
	used, m.used = m.used, usage{}
	return used
}
