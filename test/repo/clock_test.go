package repo_test

import (
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// upperLimit matches a check that something took less than a time.
var upperLimit = regexp.MustCompile(`(?m)(?:require|assert)\.(?:Less|LessOrEqual|InDelta)\([\w.]+, (?:\w+, )?time\.Since\(.*$`)

// A busy machine breaks any such limit. Set the timer to an hour and wait for the fact, or use synctest or timers.Beat.
func TestTests_HaveNoUpperLimitOnRealTime(t *testing.T) {
	t.Parallel()
	require.Regexp(t, upperLimit, "require.Less(b.t, time."+"Since(began), time.Second)")
	for file, text := range textsOf(t, ".go") {
		if !isTest(file) && !strings.HasPrefix(file, "store/storetest/") {
			continue
		}
		for function := range strings.SplitSeq(text, "\nfunc ") {
			for _, check := range upperLimit.FindAllString(function, -1) {
				if !strings.Contains(function, "synctest.Test(") && !strings.Contains(check, "patience") {
					t.Errorf("%s: %s", file, check)
				}
			}
		}
	}
}

func TestTests_DrawNoSeedOfTheirOwn(t *testing.T) {
	t.Parallel()
	drawn := regexp.MustCompile(`(?i)seed\w* :?= (?:uint64\(time\.Now\(\)|rand\.)`)
	for file, text := range textsOf(t, ".go") {
		if strings.HasSuffix(file, "_test.go") || strings.HasPrefix(file, "store/storetest/") {
			require.Empty(t, drawn.FindString(text), "%s: use extent.Seed", file)
		}
	}
}
