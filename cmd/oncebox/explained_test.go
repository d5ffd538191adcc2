package main

import (
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/cmd/internal/cli"
)

func TestReconcile_TakesOnlyPlainIDsForExplained(t *testing.T) {
	b := afterRestore(t, []string{"charge"}, "new")
	compare := func(status int, second, file string, more ...string) (out, said string) {
		export := exportFile(t, accounting+b.row("kept", "charge", "Settled")+"psp-8,order 16,Settled\n\""+second+"\",order 17,Settled\n")
		return b.do(status, append(append([]string{"reconcile", "--provider", "adyen", "--export", export, "--explained", file}, releasing()...), more...)...)
	}
	for _, line := range []string{"# still to check: psp-7, psp-9", " #psp-9", "#\tpsp-9", "// psp-7,psp-9", "; psp-9", `"# open, psp-9, psp-7"`} {
		out, said := compare(cli.StatusFound, "psp-9", exportFile(t, "psp-8\n"+line))
		require.Contains(t, out, "1 held:", line)
		require.Contains(t, said, "1 ID read\n", line)
	}
	for _, line := range []string{
		"still to check: psp-7, psp-9", "psp-8 # but not, psp-9", "psp-9 # unsure", "psp-9,OPEN", "psp-9\tno", "psp-9,0", "psp-9,2026-01-02", "psp-9, ?", "psp-9?",
		"- psp-9", "/*\npsp-9\n*/", "todo:\npsp-9", "not yet checked\npsp-9",
	} {
		_, said := compare(cli.StatusFailed, "psp-9", exportFile(t, "psp-8\r\n"+line))
		require.Contains(t, said, "--explained: line 2 ", line)
	}
	for _, text := range []string{"psp-8 psp-9", "psp-8, psp-9,\n", "psp-8\tpsp-9", "\"psp-8\";\r\"psp-9\";\r", "# Ann's\n\npsp-8\n?\npsp-9\npsp-9"} {
		out, said := compare(cli.StatusFound, "psp-9", exportFile(t, text))
		require.Contains(t, out, "1 lacking:", text)
		require.Contains(t, said, "2 IDs read\n", text)
	}
	for _, id := range []string{"#1001", "transfer of May 5", "260105:7/1#2@3f9a1c07be42", "a,b"} {
		out, said := compare(cli.StatusFound, id, exportFile(t, "psp-8,psp-10\n"+id+"\npi_1"))
		require.Contains(t, out, "1 lacking:", id)
		require.Contains(t, said, "4 IDs read; 2 match no row of the export: psp-10 (line 1), pi_1 (line 3)", id)
	}

	missing := filepath.Join(t.TempDir(), "mistyped")
	_, said := compare(cli.StatusFailed, "psp-9", missing)
	require.Contains(t, said, "--explained: there is no file")
	_, said = compare(cli.StatusFound, "psp-9", missing, "--apply", "--why", "restored")
	require.Contains(t, said, "--explained: there is no file")
	compare(cli.StatusFailed, "psp-9", filepath.Join(missing, "ids"), "--apply", "--why", "restored")
}
