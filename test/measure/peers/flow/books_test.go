package main

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/test/measure/peers/internal/bed"
)

func TestAudit(t *testing.T) {
	t.Parallel()
	// Even messages have one key, odd ones another.
	p := plan{messages: 6, key: func(n int) int { return n % 2 }, mayDie: func(n int) bool { return n == 1 }, mayWait: func(n int) bool { return n == 2 || n == 4 }}
	for fact, row := range map[string]struct {
		rows, letters []int
		want          books
	}{
		"KeysMayPassEachOther":        {rows: []int{1, 3, 5, 0, 2, 4}},
		"MissingRowIsLost":            {rows: []int{0, 1, 2, 4, 5}, want: books{lost: 1}},
		"SecondRowIsOnlyDoubled":      {rows: []int{0, 1, 2, 3, 4, 5, 1}, want: books{doubled: 1}},
		"EachPassedMessageCounts":     {rows: []int{5, 1, 3, 0, 2, 4}, want: books{overtaken: 2}},
		"FailingMessageMayDie":        {rows: []int{0, 2, 3, 4, 5}, letters: []int{1}},
		"FailingMessageMayNotVanish":  {rows: []int{0, 2, 3, 4, 5}, want: books{lost: 1}},
		"HealthyDeadLetterIsLost":     {rows: []int{0, 1, 2, 4, 5}, letters: []int{3}, want: books{lost: 1}},
		"StuckKeyMayWait":             {rows: []int{0, 1, 3, 5}},
		"StuckMessageMayNotBePassed":  {rows: []int{0, 1, 3, 4, 5}, want: books{overtaken: 1}},
		"StuckMessageMayNotDieEither": {rows: []int{0, 1, 3, 5}, letters: []int{2}, want: books{lost: 1}},
	} {
		require.Equal(t, row.want, p.audit(row.rows, row.letters), fact)
	}
}

func TestPlan_KeysStayInTheirPartitionAndComeCloseTogether(t *testing.T) {
	t.Parallel()
	p := newPlan(3840, 12)
	last, together := make(map[int]int), 0
	for n := range p.messages {
		if before, seen := last[p.key(n)]; seen {
			require.Equal(t, p.record("", before).Partition, p.record("", n).Partition)
			if n-before < 64 {
				together++
			}
		}
		last[p.key(n)] = n
	}
	require.Greater(t, together, 50, "so few can't show that lanes keep order")
}

func TestPlan_OnlyLaterMessagesOfItsKeyAreBehindAFailingOne(t *testing.T) {
	t.Parallel()
	behind := plan{messages: 6, key: func(n int) int { return n % 2 }}.behind(func(n int) bool { return n == 2 || n == 4 })
	for n, want := range []bool{false, false, true, false, true, false} {
		require.Equal(t, want, behind(n), n)
	}
}

func TestFlow_WrongBooksAreShownAndFailTheRun(t *testing.T) {
	t.Parallel()
	servers, err := bed.Open(t.Context(), "flow", true)
	require.NoError(t, err)
	b := &bench{Bed: servers, figures: map[string]string{"failing": "5", "peer": "4", "wide": "3", "wait1": "2", "wait12": "1"}}
	defer func() { require.NoError(t, b.Close(t.Context())) }()
	p := newPlan(5, 1)
	p.key = func(int) int { return 0 }
	wrong, err := b.newTurn(t.Context(), p, wiring{}, true)
	require.NoError(t, err)
	defer wrong.pool.Close()
	for _, n := range []int{1, 0, 1, 1, 3} {
		_, err := wrong.pool.Exec(t.Context(), wrong.insert, n, "0", "")
		require.NoError(t, err)
	}

	_, err = b.enter(t.Context(), wrong, "careless")
	require.NoError(t, err)
	var out bytes.Buffer
	require.EqualError(t, b.summarize(&out), "careless: lost=2 doubled=2 overtaken=1")
	require.Equal(t, "\nFLOW wait12=1 wait1=2 wide=3 peer=4 failing=5 lost=2 doubled=2 overtaken=1\n", out.String())
}
