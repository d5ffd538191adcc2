package files

import (
	"embed"
	"slices"
	"strings"
	"text/template"

	"github.com/oncebox/oncebox/cmd/internal/design"
)

//go:embed templates played reference
var texts embed.FS

// builder collects what the Go files of a plan need.
type builder struct {
	names
	Parts []part
	Needs []need
	// Providers are those that are called, by the functions of package provider that know them; Client makes
	// an http.Client for them.
	Providers []string
	Client    string
	// Sweeper and Relay say that the program runs them.
	Sweeper, Relay bool
	// Fingerprints says that messages are compared by their fields.
	Fingerprints bool

	who  map[string]string // the scope functions, by name
	seal string
	// explained reports whether the comment on keys has been written.
	explained bool
	// refuses says that a second try is to be turned away while the first is running.
	refuses bool
}

var templates = template.Must(template.New("").Funcs(template.FuncMap{
	"comment": func(text string) string { return comment("//", text) },
	"join":    func(texts []string) string { return strings.Join(texts, ", ") },
	"literal": literal, "plain": plain, "about": about, "ignored": ignored,
}).ParseFS(texts, "templates/*.tmpl"))

// build finds out what is needed.
func build(plan design.Plan) *builder {
	b := &builder{names: names{"Sweeper": true, "Relay": true, "Protect": true, "Protection": true, "Given": true}, who: make(map[string]string)}
	b.Sweeper = plan.Sweeps.Is != "command"
	b.refuses = plan.SecondTry.Is == design.Refused
	b.partsOf(plan.Actions)
	seen := make(map[string]bool)
	for _, one := range b.Parts {
		b.Relay = b.Relay || one.Door == ingest
		b.Fingerprints = b.Fingerprints || one.Compares != "" && one.Messages
		for _, call := range one.Calls {
			profile, constructor, known := profileOf(call.Is)
			if !known || profile.Header == "" || seen[constructor] {
				continue
			}
			seen[constructor] = true
			b.Providers = append(b.Providers, "provider."+constructor+"()")
		}
	}
	if len(b.Providers) > 0 {
		b.Client = b.own("NewProviderClient")
	}
	if b.Relay = b.Relay || len(plan.Relays) > 0; b.Relay {
		b.needs(need{Name: "Sink", Type: "outbox.Sink", Test: "nowhere{}", Why: "Sink publishes the outbox's messages. Create it with a package of outbox/sink, such as jetstream.New" + where(plan.Relays) + "."})
	}
	return b
}

// Compares reports whether anything is compared.
func (b *builder) Compares() bool {
	return slices.ContainsFunc(b.Parts, func(one part) bool { return one.Compares != "" })
}

func where(relays []design.Fact[string]) string {
	if len(relays) == 0 || relays[0].Is == "" {
		return ""
	}
	return "; this system uses " + relays[0].Is
}

// about returns named, followed by what the action does and what a second run would cost.
func about(named string, p part) string {
	text := named + "."
	if does := strings.TrimRight(plain(p.Does.Is), "."); does != "" {
		text = named + ": " + does + "."
	}
	if damage := sentence(p.Damage.Is.Text); damage != "" {
		text += " If it ran twice: " + strings.ToLower(damage[:1]) + damage[1:]
	}
	return text
}

// ignored says what is left out of a fingerprint.
func ignored(p part) string {
	var left []string
	for _, one := range p.Ignored {
		left = append(left, because(one.Is, one.Why))
	}
	if len(left) == 0 {
		return ""
	}
	return "Left out: " + strings.Join(left, "; ") + "."
}

// Written are the settings of a part in Go.
func (p part) Written() string { return write(p.Settings) }
