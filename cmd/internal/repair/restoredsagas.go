package repair

import (
	"context"

	"github.com/oncebox/oncebox/cmd/internal/cli"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/repair"
	"github.com/oncebox/oncebox/internal/triage"
)

// restoredSagas returns the instances that --restored stands for, with their revisions.
func restoredSagas(ctx context.Context, s *cli.Session) (ids []dedup.ClaimID, revisions []int64, err error) {
	if s.Database == "" {
		s.Note("receivers in other databases are looked at only if $%s lists them", cli.DatabasesVariable)
	}
	plan, err := repair.DecideRestoredSagas{Others: s.Others}.Plan(ctx, s.Roles())
	if plan.LeftOut > 0 {
		s.Note("left out: %s whose command or answer is a dead letter; see `%s`", cli.Counted(plan.LeftOut, "instance"), repair.Line(plan.Next))
	}
	return plan.Decision.Instances, plan.Decision.Revisions, err
}

// noteRestoredSagas prints the step that follows the end of a restore, if there is one.
func noteRestoredSagas(ctx context.Context, s *cli.Session) {
	if st := s.Roles(); st.Sagas != nil {
		if all, _ := triage.ParkedByRestore(ctx, st); len(all) > 0 { // `oncebox stuck` lists them too
			s.Note(`the restore has parked %s: %s --why "replayed"`, cli.Counted(len(all), "saga"), s.Here(repair.Line(repair.DecideRestoredSagas{})))
		}
	}
}
