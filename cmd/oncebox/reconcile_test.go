package main

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
	"unicode/utf16"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/cmd/internal/cli"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/dedup/provider"
)

func exportFile(t *testing.T, text string) string {
	t.Helper()
	name := filepath.Join(t.TempDir(), "export")
	require.NoError(t, os.WriteFile(name, []byte(text), 0o600))
	later := time.Now().Add(time.Minute) // than all calls
	require.NoError(t, os.Chtimes(name, later, later))
	return name
}

func TestReconcile_FindsWhatDiffersAndCompletesWhatIsProven(t *testing.T) {
	b := setup(t)
	claims := make(map[string]string)
	for name, came := range map[string]struct {
		outcome provider.Outcome
		class   dedup.Class
	}{
		"agrees":   {provider.Completed, ""},
		"missing":  {provider.Completed, ""},
		"repeated": {provider.Completed, ""},
		"proven":   {provider.Unknown, dedup.ClassIndeterminate},
		"unproven": {provider.Unknown, dedup.ClassIndeterminate},
		"failed":   {provider.Unknown, dedup.ClassPermanent},
	} {
		lease := b.own(name, time.Hour)
		b.call(lease, "secret-"+name, came.outcome)
		b.settle(lease, came.class)
		claims[lease.ClaimID.String()] = name
	}
	b.call(b.own("busy", time.Hour), "secret-busy", "")

	rows := "object,idempotency_key,took_effect\n" +
		"ch_1,secret-agrees,true\nch_2,secret-repeated,true\nch_3,secret-repeated,true\nch_4,secret-proven,true\n" +
		"ch_5,secret-unproven,false\nch_6,secret-failed,true\nch_7,secret-busy,true\nch_8,secret-of-another,true\n"
	var lines strings.Builder
	for _, row := range strings.Split(strings.TrimSpace(rows), "\n")[1:] {
		cells := strings.Split(row, ",")
		lines.WriteString(`{"idempotency_key": "` + cells[1] + `", "object": "` + cells[0] + `", "took_effect": ` + cells[2] + "}\n")
	}
	reconcile := func(status int, text string, args ...string) reconciledView {
		t.Helper()
		out, _ := b.do(status, append([]string{"reconcile", "--provider", "stripe", "--export", exportFile(t, text), "--json"}, args...)...)
		var seen reconciledView
		require.NoError(t, json.Unmarshal([]byte(out), &seen))
		seen.by = make(map[string]string)
		for _, one := range seen.Found {
			seen.by[claims[one.Claim]] = one.What + " " + strings.Join(one.Objects, " ")
		}
		return seen
	}
	until := []string{"--until", time.Now().Format(time.RFC3339Nano)}
	differ := map[string]string{"missing": "missing ", "repeated": "repeated ch_2 ch_3", "proven": "unrecorded ch_4", "failed": "unrecorded ch_6"}
	for _, text := range []string{rows, lines.String()} {
		seen := reconcile(cli.StatusFound, text, until...)
		require.Equal(t, differ, seen.by)
		require.Equal(t, []any{false, 7, 1}, []any{seen.Applied, seen.Compared, seen.Unknown})
	}

	_, errOut := b.do(cli.StatusWrongUse, "reconcile", "--provider", "stripe", "--export", exportFile(t, rows), "--apply")
	require.Contains(t, errOut, "--why")
	seen := reconcile(cli.StatusFound, rows, append(until, "--apply", "--why", "month's end")...)
	require.Equal(t, differ, seen.by)
	delete(differ, "proven")
	require.Equal(t, differ, reconcile(cli.StatusFound, rows, until...).by)
	entries, err := b.Resolutions(t.Context(), 10)
	require.NoError(t, err)
	require.Len(t, entries, 1)
	require.Equal(t, "proven", claims[entries[0].ClaimID.String()])
	require.Equal(t, "month's end", entries[0].Why)
}

// pay charges for an intent and completes its record, or leaves it to nobody.
func (b *bed) pay(name, key string, outcome provider.Outcome) {
	b.t.Helper()
	lease := b.own(name, time.Hour)
	b.call(lease, key, outcome)
	class := dedup.Class("")
	if outcome == provider.Unknown {
		class = dedup.ClassIndeterminate
	}
	b.settle(lease, class)
}

func TestReconcile_WhatIsNewerThanTheDataIsNotMissing(t *testing.T) {
	b := setup(t)
	b.pay("old", "secret-old", provider.Completed)
	between := time.Now().Format(time.RFC3339Nano)
	b.pay("new", "secret-new", provider.Completed)
	args := []string{"reconcile", "--provider", "stripe", "--export", exportFile(t, "idempotency_key,took_effect\nsecret-old,true\n")}
	b.do(0, append(args, "--until", between)...)
	out, errOut := b.do(cli.StatusFound, args...)
	require.Contains(t, out, "absent")
	require.NotContains(t, out, "missing", "nobody knows how far the data reach")
	require.Contains(t, errOut, "use --until to say")
	out, _ = b.do(cli.StatusFound, append(args, "--until", time.Now().Format(time.RFC3339Nano))...)
	require.Contains(t, out, "missing")
	for _, wrong := range []string{"yesterday", "01/02/2026", "2026-01-02", time.Now().Add(time.Hour).Format(time.RFC3339)} {
		_, errOut = b.do(cli.StatusWrongUse, append(args, "--until", wrong)...)
		require.Contains(t, errOut, "--until")
	}
}

func TestReconcile_ADeclinedPaymentCompletesNoOrder(t *testing.T) {
	b := setup(t)
	b.pay("declined", "secret-declined", provider.Unknown)
	for _, text := range []string{"idempotency_key,Result\nsecret-declined,Failed\n", `{"idempotency_key": "secret-declined", "Result": "Failed"}`} {
		args := []string{"reconcile", "--provider", "stripe", "--export", exportFile(t, text)}
		_, errOut := b.do(cli.StatusFound, args...)
		require.Contains(t, errOut, "may be declined")
		_, errOut = b.do(cli.StatusFailed, append(args, "--apply", "--why", "x")...)
		require.Contains(t, errOut, "took_effect")
	}
	b.do(0, "reconcile", "--provider", "stripe", "--export", exportFile(t, "idempotency_key,took_effect\nsecret-declined,false\n"), "--apply", "--why", "x")
	b.do(0, "reconcile", "--provider", "stripe", "--export", exportFile(t, "idempotency_key,Status\nsecret-declined,Failed\n"), "--apply", "--why", "x")
	out, _ := b.do(0, "records", "list")
	require.Contains(t, out, "billing   unknown")
}

func TestReconcile_APaymentAndItsChargeAreOneEffect(t *testing.T) {
	b := setup(t)
	b.pay("once", "secret-once", provider.Completed)
	b.pay("twice", "secret-twice", provider.Completed)
	head := "idempotency_key,object,took_effect\nsecret-once,pi_1,true\nsecret-once,ch_1,true\nsecret-twice,ch_2,true\n"
	args := []string{"reconcile", "--provider", "stripe", "--export"}
	b.do(0, append(args, exportFile(t, head))...)
	out, _ := b.do(cli.StatusFound, append(args, exportFile(t, head+"secret-twice,ch_3,true\n"))...)
	require.Contains(t, out, "repeated")
	require.Contains(t, out, "ch_2 ch_3")
	require.NotContains(t, out, "pi_1")
	_, errOut := b.do(0, append(args, exportFile(t, "idempotency_key,took_effect\nsecret-once,true\nsecret-twice,true\nsecret-twice,true\n"))...)
	require.Contains(t, errOut, "1 row has the key of another row and no object")
}

func TestReconcile_AnExportIsReadAsProgramsAndPeopleSaveIt(t *testing.T) {
	b := setup(t)
	b.pay("paid", "0a7c1d52-6a2b-4f0e-9b1c-2f1e5d3c4b01", provider.Completed)
	b.pay("declined", "2c9e3f74-8c4d-4b2a-9d3e-4b3a7f5e6d03", provider.Unknown)
	b.pay("transfer", "0A7C1D526A2B4F0E9B1C2F1E5D", provider.Completed)
	const plain = "idempotency_key,object,took_effect\r\n0a7c1d52-6a2b-4f0e-9b1c-2f1e5d3c4b01,ch_1,true\r\n" +
		"2c9e3f74-8c4d-4b2a-9d3e-4b3a7f5e6d03,ch_é😀,false\r\n0A7C1D526A2B4F0E9B1C2F1E5D,,true\r\n"
	wide := "\xff\xfe"
	for _, unit := range utf16.Encode([]rune(plain)) {
		wide += string([]byte{byte(unit), byte(unit >> 8)})
	}
	for name, text := range map[string]string{
		"plain":                   plain,
		"byte order mark":         "\ufeff" + plain,
		"and quotes":              "\ufeff\"" + strings.Replace(plain, ",", "\",", 1),
		"UTF-16":                  wide,
		"semicolons":              strings.ReplaceAll(plain, ",", ";"),
		"tabs":                    strings.ReplaceAll(plain, ",", "\t"),
		"a title":                 "Payments of \"December\", 2026\n\n,,\n" + plain,
		"sep":                     "sep=,\n" + plain,
		"empty rows":              plain + "\n,,\n , ,\n  \n",
		"carriage returns":        strings.ReplaceAll(plain, "\n", ""),
		"another head":            "Idempotency Key,Object,Took effect" + plain[strings.Index(plain, "\r"):],
		"capitals, yes and no":    strings.ToUpper(strings.NewReplacer("true", "yes", "false", "no").Replace(plain)),
		"spaces":                  strings.ReplaceAll(plain, ",", " , "),
		"a reference that is cut": strings.Replace(plain, "0A7C1D526A2B4F0E9B1C2F1E5D", "0A7C1D526A2B4F0E", 1),
		"a reference in pieces":   strings.Replace(plain, "0A7C1D526A2B4F0E9B1C2F1E5D", "0A7C1D526A2B4F0E9B1C2F 1E5D", 1),
		"an array": `[{"idempotency_key": "0a7c1d52-6a2b-4f0e-9b1c-2f1e5d3c4b01",
			"took_effect": "true"}, {"idempotency_key": "0A7C1D526A2B4F0E9B1C2F1E5D", "took_effect": true}]`,
	} {
		t.Run(name, func(t *testing.T) {
			b := &bed{b.Store, t, b.db}
			out, errOut := b.do(0, "reconcile", "--provider", "stripe", "--export", exportFile(t, text))
			require.Contains(t, out, "3 records compared; 0 keys of the export belong to none")
			require.Empty(t, errOut)
		})
	}
}

type reconciledView struct {
	Applied           bool
	Compared, Unknown int
	Found             []struct {
		What, Claim string
		Objects     []string
	}
	by map[string]string
}

func TestReconcile_AnExportThatBreaksOffCompletesNothing(t *testing.T) {
	b := setup(t)
	b.pay("lost", "secret-1", provider.Unknown)
	export := exportFile(t, "idempotency_key,took_effect\nsecret-1,true\nsecret-2")
	_, errOut := b.do(cli.StatusFailed, "reconcile", "--provider", "stripe", "--export", export, "--apply", "--why", "x")
	require.Contains(t, errOut, "line 3: wrong number of fields")
	out, _ := b.do(0, "records", "list")
	require.Contains(t, out, "billing   unknown")
}

// referenceOf is what the handler of an intent gets for its charge.
func referenceOf(t *testing.T, key string) string {
	t.Helper()
	ctx := provider.WithIntent(t.Context(), provider.Intent{Consumer: billing.Name, Key: dedup.Key{Scope: dedup.Global, ID: key}, Generation: 1})
	reference, err := provider.Reference(provider.WithStep(ctx, "charge"))
	require.NoError(t, err)
	return reference
}

func TestReconcile_FindsPaymentsByTheirReferences(t *testing.T) {
	b := setup(t)
	b.pay("unsent", "secret-unsent", provider.Completed)
	text := "Nr;Ours;State\n"
	for _, status := range []string{"paid", "pending", "refunded", "failed", "novel"} {
		b.pay(status, "secret-"+status, provider.Unknown)
		text += "\x1b[2J\u009b" + status + ";" + referenceOf(t, status) + ";" + status + "\n"
	}
	args := []string{
		"reconcile", "--provider", "stripe", "--export", exportFile(t, text), "--until", time.Now().Format(time.RFC3339Nano),
		"--object-column", "Nr", "--status-column", "State",
	}
	_, errOut := b.do(cli.StatusFound, append(args, "--reference-column", "Nr")...)
	require.Contains(t, errOut, "does not mean that they are unpaid")

	args = append(args, "--reference-column", "Ours")
	asJSON, _ := b.do(cli.StatusFound, append(args, "--json")...)
	require.Contains(t, asJSON, `"counts":{"missing":1,"pending":1,"reversed":1,"unclear":1,"unrecorded":1}`)
	out, _ := b.do(cli.StatusFound, append(args, "--apply", "--why", "x")...)
	require.Regexp(t, "1 missing: .*may not send the reference.*do not pay again", out)
	require.False(t, strings.ContainsAny(out+asJSON, "\x1b\u009b"), "a file does not steer the terminal")
	entries, err := b.Resolutions(t.Context(), 10)
	require.NoError(t, err)
	require.Len(t, entries, 1)
	require.Equal(t, claimOn(t, "paid").ID, entries[0].ClaimID)
}

func TestReconcile_SaysWhenTheProviderIsNoneThatWasCalled(t *testing.T) {
	b := setup(t)
	lease := b.own("1", time.Hour)
	b.call(lease, "secret-1", provider.Completed)
	b.settle(lease, "")
	export := exportFile(t, "idempotency_key,took_effect\nsecret-1,true\n")
	out, errOut := b.do(0, "reconcile", "--provider", "stripe", "--export", export)
	require.Contains(t, out, "1 record compared; 0 keys of the export belong to none of them")
	require.NotContains(t, errOut, "nothing was compared")
	out, errOut = b.do(cli.StatusFound, "reconcile", "--provider", "strip", "--export", export)
	require.Contains(t, out, "0 records compared; 1 key of the export belongs to none of them")
	require.Contains(t, errOut, "nothing was compared: no call to a provider of this name was made since then; `oncebox records show` has the names")
}

func TestReconcile_CompletesOnlyWhatHasItsStatedAmount(t *testing.T) {
	b := setup(t)
	var claim string
	for _, name := range []string{"whole", "partial", "unknown"} {
		lease := b.own(name, time.Hour)
		_, err := b.OpenCall(t.Context(), lease, provider.Call{
			Provider: "stripe", Operation: "POST /charges", Key: name, Amount: provider.Amount{Minor: 1250, Currency: "KWD"},
		})
		require.NoError(t, err)
		b.settle(lease, dedup.ClassIndeterminate)
		claim = lease.ClaimID.String()
	}
	out, _ := b.do(0, "records", "show", claim)
	require.Contains(t, out, "1.250 KWD")
	out, _ = b.do(0, "records", "show", claim, "--json")
	require.Contains(t, out, `"amount_minor":1250,"currency":"KWD"`)

	file := exportFile(t, "idempotency_key,status,fils\nwhole,paid,1250\npartial,paid,1000\nunknown,paid,\n")
	args := []string{"reconcile", "--provider", "stripe", "--export", file, "--apply", "--why", "report", "--amount-column", "fils", "--currency", "kwd"}
	resolved := func() int {
		entries, err := b.Resolutions(t.Context(), 10)
		require.NoError(t, err)
		return len(entries)
	}
	b.do(cli.StatusWrongUse, append(args, "--amount-unit", "fils")...)
	out, errOut := b.do(cli.StatusFound, append(args, "--amount-unit", "minor")...)
	require.Regexp(t, `(?m)^unequal .* 1\.250 KWD +1\.000 KWD$`, out)
	require.Contains(t, out, "1 unchecked: ")
	require.Contains(t, errOut, "1 call has an amount that was not compared: the export has no amount")
	require.Equal(t, 1, resolved())
	b.do(0, append(args, "--ignore-amounts")...)
	require.Equal(t, 3, resolved())
}
