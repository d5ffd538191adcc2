package program

import (
	"go/ast"
	"go/constant"
	"strings"
	"time"

	"github.com/oncebox/oncebox/cmd/internal/design"
	"github.com/oncebox/oncebox/cmd/internal/document"
	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/internal/design/syntax"
)

// setting returns the value of a configuration field, which may be in an embedded configuration. set is false if the
// field is omitted, and sure is false if it is known only at run time.
func (r *reader) setting(config syntax.Value, name string) (value syntax.Value, set, sure bool) {
	if g := r.configured[config.Expr]; g != nil {
		return r.edited(g, name)
	}
	value, set, sure = r.Setting(config, name)
	if set || !sure {
		return value, set, sure
	}
	if common, within, sure := r.Setting(config, "Config"); within || !sure {
		if !sure {
			return syntax.Value{}, false, false
		}
		return r.Setting(common, name)
	}
	return value, set, sure
}

// set is a setting that is made for sure.
func (r *reader) set(config syntax.Value, name string) (syntax.Value, bool) {
	value, set, sure := r.setting(config, name)
	return value, set && sure
}

// unset reports whether a setting is left out for sure.
func (r *reader) unset(config syntax.Value, name string) bool {
	_, set, sure := r.setting(config, name)
	return !set && sure
}

// made is what a value is, if it is one thing only.
func (r *reader) made(of syntax.Value) (syntax.Value, bool) {
	all := r.Origins(of)
	for _, one := range all {
		if one.Expr != all[0].Expr {
			return syntax.Value{}, false
		}
	}
	if len(all) == 0 {
		return syntax.Value{}, false
	}
	return all[0], true
}

// length reads a setting that is a time. Without one it is the default, and what only the running program
// knows is unknown.
func (r *reader) length(config syntax.Value, name string, unset design.Fact[time.Duration]) design.Fact[time.Duration] {
	value, set, sure := r.setting(config, name)
	if !sure {
		return design.Fact[time.Duration]{}
	}
	if !set {
		return unset
	}
	length, is := r.number(value)
	switch {
	case !is:
		return design.Fact[time.Duration]{}
	case length == 0:
		return unset
	}
	return fact(time.Duration(length), r.at(value.Expr))
}

func (r *reader) number(of syntax.Value) (int64, bool) {
	known := r.Constant(of)
	if known == nil {
		return 0, false
	}
	return constant.Int64Val(constant.ToInt(known))
}

// option is a setting that is true, or the name of a constant of oncebox, as in "Observe". It is empty when
// it is left out, and "?" when only the running program knows.
func (r *reader) option(config syntax.Value, name string) (is string, at document.Source) {
	value, set, sure := r.setting(config, name)
	if sure && !set {
		return "", document.Source{}
	}
	if made, one := r.made(value); one && sure {
		if known := r.Constant(made); known != nil {
			return known.String(), r.at(value.Expr)
		}
		if _, name := r.Outside(made.Expr); name != "" {
			return name, r.at(value.Expr)
		}
	}
	return "?", document.Source{}
}

// text is what a value says; profiles of providers have names, too.
func (r *reader) text(of syntax.Value) string {
	if text := r.Text(of); text != "" {
		return text
	}
	for _, one := range r.Origins(of) {
		if syntax.Method(one.Expr) == "HandlerName" {
			return r.handlerName(syntax.Value{Expr: one.Expr.(*ast.CallExpr).Fun.(*ast.SelectorExpr).X, In: one.In})
		}
		if field, is := one.Expr.(*ast.SelectorExpr); is && field.Sel.Name == "Name" {
			if names := r.profiles(syntax.Value{Expr: field.X, In: one.In}); len(names) == 1 {
				return names[0]
			}
		}
	}
	return ""
}

// whole is the text of a value, or "" if only the running program knows a part of it.
func (r *reader) whole(of syntax.Value) string {
	if text := r.text(of); !strings.Contains(text, "…") {
		return text
	}
	return ""
}

// textOf is the text of a setting that is made for sure, or "".
func (r *reader) textOf(config syntax.Value, name string) string {
	value, set := r.set(config, name)
	if !set {
		return ""
	}
	return r.text(value)
}

// profileNames has the names of profiles by the functions that make them.
var profileNames = func() map[string]string {
	names := make(map[string]string)
	for _, one := range provider.Profiles() {
		names[plain(one.Name)] = one.Name
	}
	return names
}()

// plain is the name of a profile, or of its function, without case and signs.
func plain(name string) string {
	return strings.Map(func(r rune) rune {
		if r == '-' || r == '.' {
			return -1
		}
		return r
	}, strings.ToLower(name))
}

// profiles are the names of the providers' profiles that a value may be.
func (r *reader) profiles(of syntax.Value) (names []string) {
	for _, one := range r.Origins(of) {
		switch made := one.Expr.(type) {
		case *ast.CallExpr:
			if from, name := r.Outside(made.Fun); from == inProvider && profileNames[plain(name)] != "" {
				names = append(names, profileNames[plain(name)])
			}
		case *ast.CompositeLit:
			if name, set := r.set(one, "Name"); set && r.Text(name) != "" {
				names = append(names, r.Text(name))
			}
		}
	}
	return names
}
