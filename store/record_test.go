package store_test

import (
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/store"
)

// A process whose clock is wrong must not take a lease that lives, or call a provider too late.
func TestLeasedPath_IsToldNoTimeOfTheProcess(t *testing.T) {
	t.Parallel()
	var told []string
	for _, role := range []reflect.Type{
		reflect.TypeFor[store.Records](), reflect.TypeFor[store.ProviderCalls](), reflect.TypeFor[store.Resolver](),
	} {
		for method := range role.Methods() {
			for argument := range method.Type.Ins() {
				told = append(told, timesIn(argument, method.Name)...)
			}
		}
	}
	// A lease brings back two of the store's own times, which it does not read.
	told = slices.DeleteFunc(told, func(path string) bool {
		return strings.HasSuffix(path, ".Cutoffs.Forgotten") || strings.HasSuffix(path, ".Cutoffs.Distrusted")
	})
	require.Subset(t, []string{
		"Take.Claim.At", "Take.Key.At", "Reclaim.Claim.At", "Reclaim.Key.At", "Renew.Claim.At", "Renew.Key.At", "SettleRecord.Letter.Holds.Stamp",
	}, told, "these are the intent's, and take no part")
	require.NotEmpty(t, told)
}

// timesIn returns the paths to all fields of a type that hold a time.
func timesIn(in reflect.Type, path string) (found []string) {
	switch {
	case in == reflect.TypeFor[time.Time]():
		return []string{path}
	case in.Kind() == reflect.Pointer || in.Kind() == reflect.Slice || in.Kind() == reflect.Map:
		return timesIn(in.Elem(), path)
	case in.Kind() == reflect.Struct:
		for i := range in.NumField() {
			found = append(found, timesIn(in.Field(i).Type, path+"."+in.Field(i).Name)...)
		}
	}
	return found
}
