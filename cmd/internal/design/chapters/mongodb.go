package chapters

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/oncebox/oncebox/cmd/internal/design"
	"github.com/oncebox/oncebox/cmd/internal/document"
)

// mongoDeaths says how the transaction of a dead process ends.
const mongoDeaths = "Any other process of the same database user ends the transaction of a dead process after about 7 s. " +
	"If there is none, the server does at the end of its lifetime."

// mongoConcurrency says how transactions meet on MongoDB, and how long they last.
func mongoConcurrency(plan design.Plan) (said []document.Block) {
	say := func(format string) {
		said = append(said, document.Paragraph{Text: document.Textf(format), From: plan.MongoStore.From})
	}
	if hasClaims(plan) {
		say("**The claim is inserted first,** before the handler runs. A rival with the same key gets a write conflict at once: MongoDB does not wait for another transaction.")
		say("**A duplicate is acknowledged only when a majority has its claim.** A failover can undo what only the primary has.")
	}
	say("**Of two handlers that change one document, the second runs again** after a short pause. An attempt is counted only if that goes on until its timeout. " +
		"A handler reads a snapshot, so it must change the document that its decision rests on.")
	say("**The server ends a transaction after its lifetime,** a minute by default. `HandlerTimeout` is then at most 45 s.")
	return said
}

// mongoMistakes are those that MongoDB's driver suggests.
func mongoMistakes(plan design.Plan) (invited []mistake) {
	for _, one := range [][3]string{
		{"Writing with another context", "The write commits without the claim, and a redelivery repeats it.",
			"Pass the handler’s context to the driver."},
		{"Starting a session in a handler", "Writes in `WithTransaction` commit by themselves, and again with each retry.",
			"A client with `mongodb.Guard` stops such a write. Whether the handlers’ client has it is not verified."},
		{"Catching a duplicate key", "MongoDB has already aborted the transaction.", "Use an upsert, and return the driver’s errors."},
	} {
		invited = append(invited, mistake{name: plain(one[0]), then: document.Textf(one[1]), here: document.Textf(one[2]), from: plan.MongoStore.From})
	}
	return invited
}

// mongoIndexes is [indexes] for mongosh.
func mongoIndexes(missing []design.Fact[design.Unique]) (looks, creates string) {
	var create, look []string
	for _, one := range missing {
		var keys, values []string
		for _, field := range one.Is.Columns {
			keys, values = append(keys, strconv.Quote(field)+": 1"), append(values, strconv.Quote("$"+field))
		}
		in := fmt.Sprintf("db.getCollection(%q)", one.Is.Table)
		create = append(create, in+".createIndex({"+strings.Join(keys, ", ")+"}, {unique: true})")
		look = append(look, in+".aggregate([{$group: {_id: ["+strings.Join(values, ", ")+"], n: {$sum: 1}}}, {$match: {n: {$gt: 1}}}])")
	}
	return strings.Join(look, "\n"), strings.Join(create, "\n")
}
