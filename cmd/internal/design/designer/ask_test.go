package designer

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/cmd/internal/cli"
	"github.com/oncebox/oncebox/cmd/internal/design"
	"github.com/oncebox/oncebox/cmd/internal/design/answers"
)

func TestDesign_WhoNamesActionsIsAskedForThem(t *testing.T) {
	t.Chdir(t.TempDir())
	t.Setenv(cli.DSNVariable, "")
	var screen strings.Builder
	command := Command(nil)
	command.SetIn(strings.NewReader("charge-card\nShop\nJava\nSpring\nMySQL\nthe customer pays twice\nmoney\n"))
	command.SetOut(&screen)
	command.SetErr(&screen)
	d := newDesigner(command, nil, designFlags{format: "md"}, nil)
	require.NoError(t, d.gather())
	plan, err := d.plan(d.said)
	require.NoError(t, err)
	plan, err = d.talk(t.Context(), plan)
	require.NoError(t, err)
	require.Len(t, plan.Actions, 1, screen.String())
	require.Equal(t, design.Damage{Kind: design.Money, Text: "the customer pays twice"}, plan.Actions[0].Damage.Is)
	require.Equal(t, "MySQL", plan.Database.Is)
	require.FileExists(t, answers.File)
}
