package design_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/cmd/internal/design"
	"github.com/oncebox/oncebox/cmd/internal/document"
)

func TestBesides_WhatADatabaseSaidOnceContradictsNobody(t *testing.T) {
	t.Parallel()
	says := func(by document.Origin, name string, retention time.Duration, broker string) design.Facts {
		from := []document.Source{{By: by}}
		action := design.Action{Name: name, Retention: design.Fact[time.Duration]{Is: retention, From: from}}
		if broker != "" {
			action.Broker = design.Fact[string]{Is: broker, From: from}
		}
		return design.Facts{Actions: []design.Action{action}}
	}
	code := says(document.Program, "billing", time.Hour, "")
	remembered := says(document.Running, "billing", time.Minute, "kafka")
	together := design.Merge(code, remembered.Besides(code))
	require.Len(t, together.Actions, 1)
	require.Equal(t, time.Hour, together.Actions[0].Retention.Is)
	require.Equal(t, "kafka", together.Actions[0].Broker.Is)
	same := design.Merge(code, says(document.Running, "billing", time.Hour, "").Besides(code)).Actions[0].Retention
	require.Len(t, same.From, 2, "what both say has both for its source, as with the database")
	require.Equal(t, time.Minute, remembered.Actions[0].Retention.Is, "it is left as it was")
	require.True(t, differs(design.Merge(code, remembered)))
	require.False(t, differs(together))
}

func differs(facts design.Facts) bool {
	for _, one := range facts.Noted {
		if one.Differs {
			return true
		}
	}
	return false
}
