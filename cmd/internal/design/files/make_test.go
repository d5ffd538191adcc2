package files_test

import (
	"go/format"
	"path"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/cmd/internal/design"
	"github.com/oncebox/oncebox/cmd/internal/design/designtest"
	"github.com/oncebox/oncebox/cmd/internal/design/files"
)

// written are the files of a plan, by name.
func written(t *testing.T, facts design.Facts) map[string]files.File {
	t.Helper()
	made, err := files.Make(design.Plan{Facts: facts}, "")
	require.NoError(t, err)
	all := make(map[string]files.File, len(made))
	for _, one := range made {
		all[one.Name] = one
	}
	return all
}

func java() design.Facts {
	shop := designtest.Shop()
	shop.Language, shop.Framework, shop.Database = fact("Java"), fact("Spring"), fact("MySQL")
	return shop
}

func TestMake_SamePlanGivesTheSameFiles(t *testing.T) {
	t.Parallel()
	for name, facts := range map[string]func() design.Facts{"shop": designtest.Shop, "sixty": sixty, "java": java} {
		first := written(t, facts())
		require.Equal(t, first, written(t, facts()), name)
		for _, one := range first {
			require.NotEmpty(t, one.Summary, one.Name)
			require.NotEmpty(t, one.Language, one.Name)
			for _, shown := range one.Shown {
				require.NotEmpty(t, strings.TrimSpace(shown), one.Name)
				require.Contains(t, one.Content, shown, one.Name)
			}
			if path.Ext(one.Name) == ".go" {
				tidy, err := format.Source([]byte(one.Content))
				require.NoError(t, err, one.Name)
				require.Equal(t, string(tidy), one.Content, one.Name)
			}
		}
	}
}

func TestMake_WhatNothingProtectsOnlyLooksAtFirst(t *testing.T) {
	t.Parallel()
	protect := written(t, start())["protect.go"].Content
	require.Contains(t, protect, "dedup.Observe")
	require.Contains(t, body(t, protect, "Invoices"), "consumer.Config{", "its effect is in the database")
	charges := body(t, protect, "Charges")
	require.Contains(t, charges, "consumer.LeasedConfig{", "it calls a provider")
	require.Contains(t, charges, "consumer.Manual()", "this provider forgets calls that have failed")
	require.Contains(t, body(t, protect, "Mail"), "consumer.SafeToRepeat(23 * time.Hour)", "this one remembers them for 24 hours, less its margin")
}

func TestMake_GuardLetsASecondTryWaitAsThePlanSays(t *testing.T) {
	t.Parallel()
	shop := designtest.Shop()
	shop.SecondTry = fact(design.Refused)
	require.Contains(t, written(t, shop)["protect.go"].Content, "BusyHold")
	shop.SecondTry = fact(design.Waits)
	require.NotContains(t, written(t, shop)["protect.go"].Content, "BusyHold")
}

// body is that of a method.
func body(t *testing.T, source, method string) string {
	t.Helper()
	_, rest, found := strings.Cut(source, "func (g Given) "+method+"()")
	require.True(t, found, method)
	text, _, _ := strings.Cut(rest, "\n}\n")
	return text
}

func TestMake_AnotherStackGetsNoGo(t *testing.T) {
	t.Parallel()
	made := written(t, java())
	for name := range made {
		require.NotEqual(t, ".go", path.Ext(name))
	}
	require.Contains(t, made["schema.sql"].Content, "DATETIME(6)")
	require.Contains(t, made["pseudocode.txt"].Content, "transfers: pays by bank transfer.")
	require.Contains(t, made["alerts.yaml"].Content, "idempotency_orphan_reclaims_total")
	require.NotContains(t, made["alerts.yaml"].Content, "oncebox_", "nobody counts that there")
}

func TestMake_KeysAreThoseOfTheProgram(t *testing.T) {
	t.Parallel()
	for how, value := range map[string]string{
		"metadata order_id":                   `consumer.Metadata("order_id")`,
		"JSON id, tenant, or else message id": `consumer.FirstOf(consumer.JSONFields("id", "tenant"), consumer.MessageUUID())`,
		"metadata shop with JSON order.id":    `consumer.Join(consumer.Metadata("shop"), consumer.JSONFields("order.id"))`,
		"the event's id":                      `consumer.Metadata(webhook.HeaderID)`,
		"the saga's step":                     `consumer.KeyFunc(saga.CommandKey)`,
		"function orderOf":                    `g.BillKey`, // the program gives it
		"metadata …_id":                       `g.BillKey`,
	} {
		made := written(t, design.Facts{Language: fact("Go"), Actions: []design.Action{{Name: "bill", Kind: design.Message, Key: key(how)}}})
		require.Regexp(t, `Key: +`+regexp.QuoteMeta(value)+`,`, made["protect.go"].Content, how)
	}
}
