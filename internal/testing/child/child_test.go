package child_test

import (
	"fmt"
	"io"
	"os"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/testing/child"
)

const variable = "ONCEBOX_CHILD_TEST"

func TestRerun_RunsOnlyItsSubtestWithTheVariables(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"one", "one more"} {
		t.Run(name, func(t *testing.T) {
			if told := os.Getenv(variable); told != "" {
				fmt.Fprintln(os.Stderr, "ran", name, told)
				return
			}
			printed, err := child.Output(child.Rerun(t.Context(), t, child.JSON(variable, []int{7})))
			require.NoError(t, err)
			require.Regexp(t, `^ran `+name+` \[7\]\nPASS`, printed)
		})
	}
}

func TestProcess_KeepsTheResultOfItsFirstEnd(t *testing.T) {
	t.Parallel()
	if os.Getenv(variable) != "" {
		_, _ = io.Copy(io.Discard, os.Stdin)
		return
	}
	for _, signal := range []syscall.Signal{syscall.SIGKILL, syscall.SIGTERM} {
		command := child.Rerun(t.Context(), t, variable+"=1")
		_, err := command.StdinPipe() // it stays open, so the child waits
		require.NoError(t, err)
		p, err := child.Start(command)
		require.NoError(t, err)
		require.False(t, p.Ended())
		p.End(signal)
		p.End(syscall.SIGKILL)
		require.True(t, p.Ended())
		require.Error(t, p.Wait())
		require.Equal(t, signal == syscall.SIGKILL, child.Killed(p.Wait()))
	}
}
