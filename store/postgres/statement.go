package postgres

import (
	"strconv"
	"strings"

	"github.com/oncebox/oncebox/store/postgres/internal/db"
)

// statements are the SQL texts of a message's transaction with the schema put in, once, when a store is opened. Each
// text is a constant above the method that runs it; "oncebox." in it stands for the schema.
type statements struct {
	now, forgotten                           string
	claimNow, claimAfterLock                 insertion
	claimMany, giveBack                      string
	held                                     heldStatements
	ring                                     [db.RingDays]ringStatements
	ageOf, relyOnFailure                     string
	countFailure, storeLetter                string
	appendMessage, appendMany, appendDelayed string
}

// ringStatements are those that work on one table of the ring; "inbox_ring" in them stands
// for its name.
type ringStatements struct {
	claimYoung, claimInRing, claimBesideRing insertion
	claimMany, giveBack                      string
	claimManyInRing, claimManyBesideRing     string
	held                                     heldStatements
}

// heldStatements read one claim, or many.
type heldStatements struct{ one, many string }

// heldBy builds both statements from a query in which asked.claim_id stands for the claim.
func heldBy(query string, in func(string) string) heldStatements {
	return heldStatements{
		one:  in(strings.ReplaceAll(query, "asked.claim_id", "$1")),
		many: in(strings.ReplaceAll(lookUpClaims, "held_claim", query)),
	}
}

func newStatements(in func(string) string) statements {
	ready := statements{
		now:            in(readClock),
		forgotten:      in(readForgotten),
		claimNow:       newInsertion(in(claimNow), 5),
		claimAfterLock: newInsertion(in(claimAfterLock), 4),
		claimMany:      in(claimMany),
		giveBack:       in(giveBack),
		held:           heldBy(heldClaim, in),
		ageOf:          in(ageOf),
		relyOnFailure:  in(relyOnFailure),
		countFailure:   in(countFailure),
		storeLetter:    in(storeLetter),
		appendMessage:  in(appendMessage),
		appendMany:     in(appendMany),
		appendDelayed:  in(appendDelayed),
	}
	for day := range ready.ring {
		in := func(text string) string {
			return in(strings.ReplaceAll(text, "inbox_ring", "inbox_day_"+strconv.Itoa(day)))
		}
		ready.ring[day] = ringStatements{
			claimYoung:      newInsertion(in(claimYoung), 6),
			claimInRing:     newInsertion(in(claimInRing), 5),
			claimBesideRing: newInsertion(in(claimBesideRing), 5),
			claimMany:       in(claimManyYoung),
			claimManyInRing: in(claimManyInRing), claimManyBesideRing: in(claimManyBesideRing),
			giveBack: in(strings.ReplaceAll(giveBack, "oncebox.inbox", "oncebox.inbox_ring")),
			held:     heldBy(heldClaimInRing, in),
		}
	}
	return ready
}

const readClock = `SELECT oncebox.clock()`
