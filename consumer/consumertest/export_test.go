package consumertest

import "testing"

// SurvivesIn is [Survives] in one situation.
func SurvivesIn(t *testing.T, name string, open func(t *testing.T) Case) {
	t.Helper()
	once, situations := compareWith(t, open)
	for _, one := range situations {
		if one.name == name {
			one.run(t, open, once)
			return
		}
	}
	t.Fatalf("there is no situation %q", name)
}

// SagaIn is [SagaSurvives] in one scenario. It reports to judge.
func SagaIn[T any](t *testing.T, judge testing.TB, what, step string, open func(t *testing.T) SagaCase[T]) {
	t.Helper()
	once := rehearse(t, open(t), mishap{}).Effects()
	rehearse(judge, open(t), mishap{what: trouble(what), at: place{step: step}}).judge(once)
}

// CompareBatch is [Survives] in its scenario for batches. It reports to judge.
var CompareBatch = compareBatch
