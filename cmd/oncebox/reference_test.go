package main

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/stretchr/testify/require"
)

const (
	// sharedFlags is the heading from which on the page of commands is generated.
	sharedFlags = "## Shared flags\n"
	// sharedBy is how many commands must have a flag for it to be described only once.
	sharedBy = 4
)

func TestDocs_ListEachCommandWithItsFlags(t *testing.T) {
	t.Parallel()
	const page = docs + "/commands.md"
	text, err := os.ReadFile(page)
	require.NoError(t, err)
	written, _, found := strings.Cut(string(text), sharedFlags)
	require.True(t, found)
	want := written + reference(rootCommand())
	if os.Getenv("ONCEBOX_UPDATE") != "" {
		text = []byte(want)
		require.NoError(t, os.WriteFile(page, text, 0o644))
	}
	require.Equal(t, want, string(text), "if that is meant, run the test with ONCEBOX_UPDATE=1")
}

// reference describes the commands in their groups, below the flags that they share.
func reference(root *cobra.Command) string {
	all := below(root)
	var lines []string
	for _, command := range all {
		for _, flag := range flagsOf(command) {
			lines = append(lines, describe(flag))
		}
	}
	// Of the flags with one name, only the most common is shared. So a bare name is never in doubt.
	shared, uses := make(map[string]string), make(map[string]int)
	slices.Sort(lines)
	for _, line := range lines {
		uses[line]++
		if name := strings.Trim(strings.Fields(line)[1], "`:"); uses[line] >= sharedBy && uses[line] > uses[shared[name]] {
			shared[name] = line
		}
	}
	var page strings.Builder
	page.WriteString(sharedFlags + "\n")
	for _, line := range slices.Compact(lines) {
		if shared[strings.Trim(strings.Fields(line)[1], "`:")] == line {
			page.WriteString(line)
		}
	}
	for _, group := range root.Groups() {
		fmt.Fprintf(&page, "\n## %s\n", strings.TrimSuffix(group.Title, ":"))
		for _, top := range root.Commands() {
			if top.GroupID != group.ID {
				continue
			}
			for _, command := range append([]*cobra.Command{top}, below(top)...) {
				page.WriteString(entry(command, shared))
			}
		}
	}
	return page.String()
}

// entry describes a command, and only names its shared flags.
func entry(command *cobra.Command, shared map[string]string) string {
	var names, own []string
	for _, flag := range flagsOf(command) {
		if line := describe(flag); shared["--"+flag.Name] == line {
			names = append(names, "`--"+flag.Name+"`")
		} else {
			own = append(own, line)
		}
	}
	heading := "###"
	if command.Parent().HasParent() {
		heading = "####"
	}
	use := strings.TrimSuffix(strings.TrimPrefix(command.UseLine(), "oncebox "), " [flags]")
	text := fmt.Sprintf("\n%s `%s`\n\n%s.\n", heading, use, command.Short)
	if len(names) > 0 {
		text += "It takes " + strings.Join(names, ", ") + ".\n"
	}
	if len(own) > 0 {
		text += "\n" + strings.Join(own, "")
	}
	return text
}

func below(command *cobra.Command) (all []*cobra.Command) {
	for _, one := range command.Commands() {
		all = append(append(all, one), below(one)...)
	}
	return all
}

func flagsOf(command *cobra.Command) (flags []*pflag.Flag) {
	command.LocalFlags().VisitAll(func(flag *pflag.Flag) { flags = append(flags, flag) })
	return flags
}

func describe(flag *pflag.Flag) string {
	value, usage := pflag.UnquoteUsage(flag)
	if !slices.Contains([]string{"", "0", "0s", "false", "[]"}, flag.DefValue) {
		usage += " (default " + flag.DefValue + ")"
	}
	return fmt.Sprintf("* `%s`: %s\n", strings.TrimSpace("--"+flag.Name+" "+value), usage)
}
