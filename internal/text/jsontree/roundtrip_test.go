package jsontree_test

import (
	"encoding/json"
	"errors"
	"math/big"
	"reflect"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/text/jsontree"
)

type (
	inner   struct{ Name string }
	rival   struct{ Name string }
	oneWay  struct{ cents int }
	refuser struct{}
	order   struct {
		inner
		Text    string
		At      time.Time
		Sum     *big.Int
		Raw     json.RawMessage
		Lines   []inner
		ByName  map[string]*inner
		Bytes   []byte
		Extra   any
		Empty   []int `json:",omitempty"`
		Skipped error `json:"-"`
		Price   *oneWay
		Odd     *refuser
		hidden  int
	}
)

func (o oneWay) MarshalJSON() ([]byte, error) { return []byte(strconv.Itoa(o.cents)), nil }
func (*refuser) UnmarshalJSON([]byte) error   { return errors.New("secret") }

func check[T any](t *testing.T, value T) error {
	t.Helper()
	encoded, err := json.Marshal(value)
	require.NoError(t, err)
	return jsontree.CheckRoundTrip(value, encoded)
}

func TestCheckRoundTrip_PassesWhatComesBack(t *testing.T) {
	t.Parallel()
	require.NoError(t, jsontree.CheckRoundTripOfType(reflect.TypeFor[order]()))
	require.NoError(t, check(t, order{}))
	require.NoError(t, check(t, &order{
		inner: inner{"Ann"}, Text: "\uFFFD", At: time.Now(), Sum: big.NewInt(7), Raw: json.RawMessage(`{ "a": 1 }`), Lines: []inner{{"a"}, {}},
		ByName: map[string]*inner{"a": {"b"}, "none": nil}, Bytes: []byte{0xff}, Extra: map[string]any{"n": 7, "list": []string{"a"}, "none": nil},
		Empty: []int{}, Skipped: errors.New("left out"),
	}))
}

func TestCheckRoundTrip_NamesTheFieldThatIsLostAndNoValue(t *testing.T) {
	t.Parallel()
	for field, value := range map[string]order{
		"order.hidden would":        {hidden: 1},
		"order.inner.Name would":    {inner: inner{"secret\xff"}},
		"order.Lines[].Name would":  {Lines: []inner{{}, {"secret\xff"}}},
		"order.ByName[].Name would": {ByName: map[string]*inner{"secret": {"\xff"}}},
		"order.ByName would":        {ByName: map[string]*inner{"secret\xff": nil}},
		"order.Price.cents would":   {Price: &oneWay{7}},
		"order.Odd would":           {Odd: &refuser{}},
	} {
		err := check(t, value)
		require.ErrorContains(t, err, field)
		require.NotContains(t, err.Error(), "secret")
	}
	for _, extra := range []any{errors.New("secret"), inner{"a"}, int64(1<<53 + 1), []any{[]byte("a")}, time.Now(), "\xff"} {
		require.ErrorContains(t, check(t, order{Extra: extra}), "order.Extra would")
	}
	require.ErrorContains(t, check(t, struct {
		inner
		rival
	}{inner: inner{"a"}}), ".inner.Name would")
}

func TestCheckRoundTripOfType_NamesAFieldThatNothingDecodesInto(t *testing.T) {
	t.Parallel()
	type node struct {
		Next     *node
		Warnings map[string][]error
	}
	require.ErrorContains(t, jsontree.CheckRoundTripOfType(reflect.TypeFor[*node]()), "node.Warnings[][] can't be read back")
	require.ErrorContains(t, jsontree.CheckRoundTripOfType(reflect.TypeFor[struct{ Done func() }]()), ".Done")
}

func TestCheckRoundTrip_NamesAFieldThatAnEmbeddedTypeHides(t *testing.T) {
	t.Parallel()
	type payment struct {
		time.Time
		Cents int
	}
	require.NoError(t, check(t, payment{Time: time.Now()}))
	require.ErrorContains(t, check(t, []payment{{time.Now(), 700}}), "[].Cents would not come back from JSON as it is: JSON has only the embedded Time")
}
