package answers_test

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/cmd/internal/design/answers"
)

func FuzzRead_UnderstandsAFileOrNamesThePlace(f *testing.F) {
	for _, name := range []string{"shop.yaml", "java.yaml", "mistakes.yaml"} {
		f.Add(string(example(f, name)), "actions.billing.lease", "30s: it is enough")
	}
	f.Add("", "actions.a.lease", "it is \xe4")
	f.Fuzz(func(t *testing.T, content, id, answer string) {
		_, err := answers.Read("oncebox.yaml", []byte(content))
		var one answers.Mistake
		var all answers.Mistakes
		switch {
		case errors.As(err, &all):
			one = all[0]
		case err != nil:
			require.ErrorAs(t, err, &one)
		default:
			changed, err := answers.Set([]byte(content), map[string]string{id: answer}, nil)
			if err == nil {
				_, err = answers.Read("oncebox.yaml", changed)
				require.NoError(t, err)
			}
			return
		}
		require.Positive(t, one.Line)
		require.Positive(t, one.Column)
	})
}
