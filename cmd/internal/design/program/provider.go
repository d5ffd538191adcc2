package program

import (
	"go/ast"
	"go/types"
	"net/url"
	"path"
	"regexp"
	"strings"

	"github.com/oncebox/oncebox/cmd/internal/design"
	"github.com/oncebox/oncebox/internal/design/syntax"
)

// services are companies whose calls cost something, by the modules of their clients and by their hosts.
// Those with a profile have its name.
var services = []struct {
	name    string
	modules []string
	hosts   []string
}{
	{"stripe-v1", []string{"github.com/stripe/stripe-go"}, []string{"api.stripe.com"}},
	{"adyen", []string{"github.com/adyen/adyen-go-api-library"}, []string{"checkout-test.adyen.com", "pal-test.adyen.com", "pal-live.adyen.com", ".adyenpayments.com"}},
	{"paypal-orders-v2", []string{"github.com/plutov/paypal", "github.com/paypal/PayPal-Go-Server-SDK", "github.com/paypal/paypal-go-sdk"}, []string{"api-m.paypal.com", "api-m.sandbox.paypal.com"}},
	{"braintree", []string{"github.com/braintree-go/braintree-go", "github.com/lionelbarrow/braintree-go"}, []string{".braintree-api.com"}},
	{"checkout.com", []string{"github.com/checkout/checkout-sdk-go"}, []string{"api.checkout.com", "api.sandbox.checkout.com"}},
	{"square", []string{"github.com/square/square-go-sdk"}, []string{"connect.squareup.com"}},
	{"gocardless", []string{"github.com/gocardless/gocardless-pro-go"}, []string{"api.gocardless.com"}},
	{"mollie", []string{"github.com/VictorAvelar/mollie-api-go", "github.com/mollie"}, []string{"api.mollie.com"}},
	{"razorpay", []string{"github.com/razorpay/razorpay-go"}, []string{"api.razorpay.com"}},
	{"twilio", []string{"github.com/twilio/twilio-go"}, []string{"api.twilio.com"}},
	{"sendgrid", []string{"github.com/sendgrid/sendgrid-go"}, []string{"api.sendgrid.com"}},
	{"mailgun", []string{"github.com/mailgun/mailgun-go"}, []string{"api.mailgun.net"}},
	{"mail", []string{"net/smtp", "github.com/wneessen/go-mail", "gopkg.in/gomail.v2"}, nil},
}

// provider finds calls of payment providers and their like: through a client that oncebox watches, by
// provider.Begin, or by the provider's own client.
func (w *walk) provider(call *ast.CallExpr, in *syntax.Frame) {
	from, name := w.Outside(call.Fun)
	if from == inProvider && name == "Begin" && len(call.Args) > 1 {
		for _, one := range w.profiles(syntax.Value{Expr: call.Args[1], In: in}) {
			w.call(fact(one, w.at(call)), design.Payment)
		}
		return
	}
	selector, is := call.Fun.(*ast.SelectorExpr)
	if !is {
		return
	}
	if from != "" {
		w.events = w.events || readsEvents[[2]string{path.Base(from), name}]
		// paymentintent.New(params) makes a payment, and client.New(key, nil) a client
		if service := serviceOf(from); service != "" && (name == "New" && !strings.HasSuffix(from, "/client") && strings.Count(from, "/") > 2 || takesEffect.MatchString(name) && !makesOnly.MatchString(name)) {
			w.call(fact(service, w.at(call)), purposeOf(path.Base(from)+"."+name))
		}
		return
	}
	effect := takesEffect.MatchString(selector.Sel.Name)
	watched, known := w.pays()
	if !effect && selector.Sel.Name != "Do" && selector.Sel.Name != "Get" || !watched && !known {
		return
	}
	if w.Type(selector.X) != nil && len(w.Functions(syntax.Value{Expr: call.Fun, In: in})) > 0 {
		return // the program's own
	}
	if watched {
		for _, one := range w.transports(syntax.Value{Expr: selector.X, In: in}, 4) {
			w.call(fact(one, w.at(call)), purposeOf(selector.Sel.Name))
		}
	}
	if !effect || !known {
		return
	}
	base := selector.X
	for {
		next, is := base.(*ast.SelectorExpr)
		if !is || w.Type(next) != nil && len(w.madeBy(syntax.Value{Expr: base, In: in})) > 0 {
			break
		}
		base = next.X
	}
	for _, from := range append(w.madeBy(syntax.Value{Expr: selector.X, In: in}), w.madeBy(syntax.Value{Expr: base, In: in})...) {
		if service := serviceOf(from); service != "" {
			w.call(fact(service, w.at(call)), purposeOf(types.ExprString(selector)))
		}
	}
}

// pays reports whether the program has clients that oncebox watches, and whether it uses those of a
// service. It is quick, so that most programs are not searched in vain.
func (r *reader) pays() (watched, known bool) {
	if r.paying == nil {
		r.paying = &[2]bool{}
		for _, in := range r.Packages {
			for _, f := range in.Files {
				for _, from := range f.Imports {
					r.paying[0] = r.paying[0] || from == inProvider
					r.paying[1] = r.paying[1] || serviceOf(from) != ""
				}
			}
		}
	}
	return r.paying[0], r.paying[1]
}

func serviceOf(from string) string {
	for _, one := range services {
		for _, module := range one.modules {
			if syntax.Within(from, module) {
				return one.name
			}
		}
	}
	return ""
}

// host finds addresses of providers.
func (w *walk) host(text string, at ast.Expr) {
	if !strings.HasPrefix(text, "https://") {
		return
	}
	host, rest, _ := strings.Cut(strings.TrimPrefix(text, "https://"), "/")
	for _, one := range services {
		for _, known := range one.hosts {
			if host == known || known[0] == '.' && strings.HasSuffix(host, known) {
				w.call(fact(one.name, w.at(at)), purposeOf(rest))
			}
		}
	}
}

// transports are the profiles of those by which a client, or what was made with one, sends its requests.
func (r *reader) transports(of syntax.Value, deep int) (names []string) {
	if deep == 0 {
		return nil
	}
	for _, one := range r.Origins(of) {
		var within []ast.Expr
		switch made := one.Expr.(type) {
		case *ast.CallExpr:
			if from, name := r.Outside(made.Fun); from == inProvider {
				if name == "NewTransport" && len(made.Args) > 0 {
					names = append(names, r.profiles(syntax.Value{Expr: made.Args[0], In: one.In})...)
				}
				continue
			}
			within = made.Args
		case *ast.CompositeLit:
			within = made.Elts
		}
		for _, inner := range within {
			if pair, is := inner.(*ast.KeyValueExpr); is {
				inner = pair.Value
			}
			names = append(names, r.transports(syntax.Value{Expr: inner, In: one.In}, deep-1)...)
		}
	}
	return names
}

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

var (
	// changing matches the HTTP methods that request a change.
	changing = regexp.MustCompile(`^(POST|PUT|PATCH|DELETE)$`)
	// generated are methods of clients that oapi-codegen makes for other services.
	generated = regexp.MustCompile(`^(Post|Put|Patch|Delete|Create|Update)\w*WithResponse$`)
)

// posted finds requests that ask another service for a change. They count where no provider is known, since
// the client of one may send them.
func (w *walk) posted(call *ast.CallExpr, in *syntax.Frame) {
	to := -1 // the argument that is the address
	switch from, name := w.Outside(call.Fun); {
	case from == "net/http" && (name == "Post" || name == "PostForm"):
		to = 0
	case from == "net/http" && strings.HasPrefix(name, "NewRequest"):
		to = len(call.Args) - 2
		if to < 1 || !changing.MatchString(w.text(syntax.Value{Expr: call.Args[to-1], In: in})) {
			return
		}
	case from != "":
		return
	default:
		method, is := call.Fun.(*ast.SelectorExpr)
		if !is || !generated.MatchString(method.Sel.Name) {
			return
		}
	}
	who := design.AnotherService
	if to >= 0 && to < len(call.Args) {
		if address, err := url.Parse(w.text(syntax.Value{Expr: call.Args[to], In: in})); err == nil && address.Hostname() != "" && !strings.Contains(address.Host, "…") {
			who = address.Hostname()
		}
	}
	w.posts = append(w.posts, fact(who, w.at(call)))
}

// asked are the calls of a handler: of providers, or else of other services.
func (e *effect) asked() []design.Fact[string] {
	if len(e.calls) > 0 {
		return e.calls
	}
	var others effect
	for _, one := range e.posts {
		others.called(one)
	}
	return others.calls
}
