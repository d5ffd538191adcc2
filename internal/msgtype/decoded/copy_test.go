package decoded_test

import (
	"math/big"
	"reflect"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/oncebox/oncebox/internal/msgtype/decoded"
)

type order struct {
	Lines []*[1][]string
	Extra map[string]any
	Note  *wrapperspb.StringValue
	At    time.Time
	Total *big.Int
	Next  *order
	Empty []int
	count int
}

func TestCopy_IsEqualAndSharesNothing(t *testing.T) {
	at := time.Now()
	build := func() *order {
		return &order{Lines: []*[1][]string{{{"a"}}, nil}, Extra: map[string]any{"tags": []string{"b"}, "none": nil}, At: at, Empty: []int{}, count: 1}
	}
	original := build()
	original.Note = wrapperspb.String("c")
	value, whole := decoded.Copy(reflect.ValueOf(original), false)
	require.True(t, whole)
	copied := value.Interface().(*order)
	copied.Note.Value += " changed"
	require.Equal(t, []string{"c", "c changed"}, []string{original.Note.GetValue(), copied.Note.GetValue()})
	original.Note, copied.Note = nil, nil
	require.Equal(t, build(), copied)
	copied.Lines[0][0][0], copied.Extra["tags"].([]string)[0], copied.Extra["new"], copied.count = "changed", "changed", 1, 2
	require.Equal(t, build(), original)
}

func TestCopy_ReportsWhatItCantCopy(t *testing.T) {
	endless := new(order)
	endless.Next = endless
	for _, one := range []*order{{Total: big.NewInt(7)}, endless, {Extra: map[string]any{"f": t.Name}}} {
		_, whole := decoded.Copy(reflect.ValueOf(one), false)
		require.False(t, whole)
	}
	_, whole := decoded.Copy(reflect.ValueOf(&order{Next: new(order)}), true)
	require.False(t, whole, "its decoder may have interned the pointer")
}
