package program

import (
	"regexp"

	"github.com/oncebox/oncebox/cmd/internal/design"
)

var (
	// takesEffect are the names of calls that change something, and makesOnly of those that prepare one.
	takesEffect = regexp.MustCompile(`^(New|Create|Add|Capture|Confirm|Cancel|Refund|Send|Pay|Charge|Post|Submit|Transfer|Authorize|Authorise|Sale|Void|Reverse|Update|DialAndSend)`)
	makesOnly   = regexp.MustCompile(`^New(\w*(Client|Config|Request|Params|Backends?|Context|API|Auth|Message|Msg|Email|Mail|Dialer|Content|Transport))?(With\w+)?$`)
)

// readsEvents are functions that check what another company sends, by the last part of their package's path.
var readsEvents = map[[2]string]bool{
	{"webhook", "ConstructEvent"}: true, {"webhook", "ConstructEventWithOptions"}: true, // stripe-go
	{"github", "ValidatePayload"}: true, {"hmacvalidator", "ValidateHmac"}: true, // go-github, Adyen
}

// purposes are what calls move money for, by the words in their names and addresses. Some move none, and
// some go on with a payment that has begun. All others pay.
var purposes = []struct {
	is   design.Purpose
	said *regexp.Regexp
}{
	{design.Refund, regexp.MustCompile(`(?i)refund|revers`)},
	{design.Payout, regexp.MustCompile(`(?i)payout|transfer|disburse`)},
	{"", regexp.MustCompile(`(?i)mail|message|customer|setup_?intent|payment_?method|product|price|token|link|webhook|capture|confirm|cancel|void|update`)},
}

func purposeOf(call string) design.Purpose {
	for _, one := range purposes {
		if one.said.MatchString(call) {
			return one.is
		}
	}
	return design.Payment
}
