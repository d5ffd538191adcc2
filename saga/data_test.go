package saga_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/saga"
	"github.com/oncebox/oncebox/store"
)

// parcel is a part of what is in the data: other programs know more.
type parcel struct {
	Account uint64         `json:"account"`
	Price   any            `json:"price"`
	Sent    map[string]any `json:"sent"`
	Lines   []parcelLine   `json:"lines"`
	Note    string         `json:"note,omitempty"`
	Packed  bool           `json:"packed"`
	Address struct {
		Street string `json:"street"`
	} `json:"address"`
}

type parcelLine struct {
	Item   string `json:"item"`
	Pieces int    `json:"pieces"`
}

// afterStep is what is stored after a step of a saga whose data were given in JSON.
func afterStep(t *testing.T, given string, step func(p *parcel)) string {
	t.Helper()
	b := newBed(t)
	sender, err := saga.New(b.store, saga.Definition[json.RawMessage]{Name: "shipping", Steps: []saga.Step[json.RawMessage]{{
		Name: "pack", Do: saga.Local(func(context.Context, *json.RawMessage) error { return nil }),
	}}})
	require.NoError(t, err)
	packer, err := saga.New(b.store, saga.Definition[parcel]{Name: "shipping", Steps: []saga.Step[parcel]{{
		Name: "pack", Do: saga.Local(func(_ context.Context, p *parcel) error { step(p); return nil }),
	}}})
	require.NoError(t, err)
	started, err := sender.Start(t.Context(), key("1"), json.RawMessage(given))
	require.NoError(t, err)
	b.start(packer)
	ended, err := packer.Wait(t.Context(), key("1"))
	require.NoError(t, err)
	require.Equal(t, store.SagaCompleted, ended.Status, ended.Reason)
	found, err := b.store.FindSaga(t.Context(), started.ID)
	require.NoError(t, err)
	return string(found.Data)
}

func TestData_WhatAStepDoesNotTouchComesBackAsItWas(t *testing.T) {
	t.Parallel()
	const given = `{"account":616581622363398142,"price":1.00000000000000000001,"sent":{"id":616581622363398143,"at":[0.10,1e2]},` +
		`"lines":[{"item":"a","pieces":1,"ean":9007199254740993},{"item":"b","pieces":2,"ean":2}],"note":"x","packed":false,` +
		`"address":{"street":"\ud83d","floor":3.10},"Weight":12345678901234567890.5}`
	require.Equal(t, given, afterStep(t, given, func(*parcel) {}), "nothing is touched")

	for name, c := range map[string]struct {
		step func(p *parcel)
		want string
	}{
		"another field":                       {func(p *parcel) { p.Packed = true }, `{"packed":true}`},
		"a field that is left out when empty": {func(p *parcel) { p.Note = "" }, `{"note":null}`},
		"beside it, in the same object":       {func(p *parcel) { p.Address.Street = "Main" }, `{"address":{"street":"Main","floor":3.10}}`},
		"a value of a map":                    {func(p *parcel) { p.Sent["by"] = "van" }, `{"sent":{"id":616581622363398143,"at":[0.10,1e2],"by":"van"}}`},
		"an item":                             {func(p *parcel) { p.Lines[0].Pieces = 3 }, `{"lines":[{"item":"a","pieces":3,"ean":9007199254740993},{"item":"b","pieces":2,"ean":2}]}`},
		"an item is taken out":                {func(p *parcel) { p.Lines = p.Lines[1:] }, `{"lines":[{"item":"b","pieces":2,"ean":2}]}`},
		"an item is put in front":             {func(p *parcel) { p.Lines = []parcelLine{{"c", 1}, p.Lines[0]} }, `{"lines":[{"item":"c","pieces":1},{"item":"a","pieces":1,"ean":9007199254740993}]}`},
		"all items":                           {func(p *parcel) { p.Lines = nil }, `{"lines":"none"}`},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var want, changed, got map[string]json.RawMessage
			require.NoError(t, json.Unmarshal([]byte(given), &want))
			require.NoError(t, json.Unmarshal([]byte(c.want), &changed))
			for name, value := range changed {
				switch want[name] = value; string(value) {
				case `null`:
					delete(want, name)
				case `"none"`:
					want[name] = json.RawMessage(`null`)
				}
			}
			require.NoError(t, json.Unmarshal([]byte(afterStep(t, given, c.step)), &got))
			for name, value := range want {
				require.Equal(t, digits(t, value), digits(t, got[name]), name)
			}
			require.Len(t, got, len(want))
		})
	}
}

// digits is JSON with its members in order, and each number as it is written.
func digits(t *testing.T, raw json.RawMessage) string {
	t.Helper()
	if len(raw) > 0 && raw[0] == '{' {
		var members map[string]json.RawMessage
		require.NoError(t, json.Unmarshal(raw, &members))
		sorted, err := json.Marshal(members)
		require.NoError(t, err)
		return string(sorted)
	}
	if len(raw) > 0 && raw[0] == '[' {
		var items []json.RawMessage
		require.NoError(t, json.Unmarshal(raw, &items))
		for i := range items {
			items[i] = json.RawMessage(digits(t, items[i]))
		}
		joined, err := json.Marshal(items)
		require.NoError(t, err)
		return string(joined)
	}
	return string(raw)
}

func TestData_AFieldWhoseNameIsWrittenAnotherWayIsOne(t *testing.T) {
	t.Parallel()
	stored := afterStep(t, `{"Account":1,"PACKED":false}`, func(p *parcel) { p.Packed, p.Account = true, p.Account+1 })
	require.Contains(t, stored, `"account":2`)
	require.NotContains(t, stored, "Account")
	require.NotContains(t, stored, "PACKED")
}

func TestData_TextThatWouldNotComeBackIsRefused(t *testing.T) {
	t.Parallel()
	const street = "Hauptstra\xdfe 1"
	b := newBed(t)
	shipping, err := saga.New(b.store, saga.Definition[parcel]{Name: "shipping", Steps: []saga.Step[parcel]{{
		Name: "pack", Do: saga.Local(func(_ context.Context, p *parcel) error { p.Lines[0].Item = street; return nil }), Retry: quick,
	}}})
	require.NoError(t, err)
	for place, data := range map[string]parcel{
		"parcel.Note":         {Note: street},
		"parcel.Lines[].Item": {Lines: []parcelLine{{}, {Item: street}}},
		"parcel.Sent[]":       {Sent: map[string]any{"to": street}},
		"parcel.Sent would":   {Sent: map[string]any{street: 1}},
		"parcel.Price":        {Price: &[]string{street}[0]},
	} {
		_, err := shipping.Start(t.Context(), key("refused"), data)
		require.ErrorContains(t, err, place)
		require.NotContains(t, err.Error(), "Hauptstra")
	}
	_, err = shipping.Start(t.Context(), key("1"), parcel{Note: "was \ufffd before", Lines: []parcelLine{{}}})
	require.NoError(t, err, "nobody can get that back")
	b.start(shipping)
	ended, err := shipping.Wait(t.Context(), key("1"))
	require.NoError(t, err)
	require.NotEqual(t, store.SagaCompleted, ended.Status, "a step must not store it either")
	require.Contains(t, ended.Reason, "parcel.Lines[].Item")
}

// Data may be from a release that wrote empty fields.
func TestData_WhatAStepWritesIntoAnEmptyFieldIsKept(t *testing.T) {
	t.Parallel()
	for _, given := range []string{`{"note":""}`, `{"Note":""}`, `{}`} {
		require.Contains(t, afterStep(t, given, func(p *parcel) { p.Note = "paid" }), `"note":"paid"`, given)
	}
}

// size is one of a list, and nothing is none of them.
type size string

func (s size) MarshalText() ([]byte, error) {
	if s == "" {
		return nil, errors.New("no size")
	}
	return []byte(s), nil
}

// A release may add a field that the first step sets.
func TestData_AFieldThatCantBeEmptyIsSetByAStep(t *testing.T) {
	t.Parallel()
	b := newBed(t)
	type box struct{ Size size }
	packer, err := saga.New(b.store, saga.Definition[box]{Name: "packing", Steps: []saga.Step[box]{{
		Name: "measure", Do: saga.Local(func(_ context.Context, box *box) error { box.Size = "large"; return nil }),
	}}})
	require.NoError(t, err)
	sender, err := saga.New(b.store, saga.Definition[json.RawMessage]{Name: "packing", Steps: []saga.Step[json.RawMessage]{{
		Name: "measure", Do: saga.Local(func(context.Context, *json.RawMessage) error { return nil }),
	}}})
	require.NoError(t, err)
	_, err = sender.Start(t.Context(), key("1"), json.RawMessage(`{}`))
	require.NoError(t, err)
	b.start(packer)
	ended, err := packer.Wait(t.Context(), key("1"))
	require.NoError(t, err)
	require.Equal(t, store.SagaCompleted, ended.Status, ended.Reason)
	require.Equal(t, size("large"), ended.Data.Size)
}

func TestData_ItemsOfALongListKeepTheirFormWhenTheyMoveOrChange(t *testing.T) {
	t.Parallel()
	lines := func(pieces int, order ...int) string {
		var all []string
		for _, i := range order {
			all = append(all, fmt.Sprintf(`{"ean":%d,"item":"i%d","pieces":%d}`, i, i, pieces))
		}
		return `"lines":[` + strings.Join(all, ",") + `]`
	}
	given := "{" + lines(1, 0, 1, 2, 3, 4, 5, 6, 7, 8, 9) + "}"
	require.Contains(t, afterStep(t, given, func(p *parcel) { slices.Reverse(p.Lines) }), lines(1, 9, 8, 7, 6, 5, 4, 3, 2, 1, 0))
	require.Contains(t, afterStep(t, given, func(p *parcel) {
		for i := range p.Lines {
			p.Lines[i].Pieces++
		}
	}), lines(2, 0, 1, 2, 3, 4, 5, 6, 7, 8, 9))
}

func TestData_MayBeAsLargeAsTheDefinitionSays(t *testing.T) {
	t.Parallel()
	b := newBed(t)
	double := func(_ context.Context, text *string) error { *text += *text; return nil }
	definition := saga.Definition[string]{Name: "large", Steps: []saga.Step[string]{{Name: "double", Do: saga.Local(double)}}}
	usual, err := saga.New(b.store, definition)
	require.NoError(t, err)
	text := strings.Repeat("x", store.MaxSagaDataBytes)
	_, err = usual.Start(t.Context(), key("1"), text)
	require.ErrorContains(t, err, "more than 1000000: raise Definition.MaxDataBytes")

	definition.MaxDataBytes = 2*len(text) + len(`""`)
	large, err := saga.New(b.store, definition)
	require.NoError(t, err)
	_, err = large.Start(t.Context(), key("1"), text)
	require.NoError(t, err)
	b.start(large)
	ended, err := large.Wait(t.Context(), key("1"))
	require.NoError(t, err)
	require.Equal(t, 2*len(text), len(ended.Data))

	for room, says := range map[int]string{0: "raise its Answers.MaxBytes to 2000047", 2_000_047: ""} {
		by, err := consumer.NewLeased(b.store, consumer.LeasedConfig{
			Config: consumer.Config{Name: "calls", Key: consumer.NoMessages()}, Recovery: consumer.Manual(), Answers: consumer.AnswerConfig{MaxBytes: room},
		})
		require.NoError(t, err)
		definition.Steps[0].Do = saga.Leased(by, double)
		if _, err = saga.New(b.store, definition); says == "" {
			require.NoError(t, err)
		} else {
			require.ErrorContains(t, err, says)
		}
	}
}
