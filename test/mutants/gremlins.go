package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// swaps say what each kind of Gremlins' mutants makes of an operator. Its report has only the kind and the place.
var swaps = map[string]map[string]string{
	"CONDITIONALS_NEGATION": {"==": "!=", "!=": "==", "<": ">=", "<=": ">", ">": "<=", ">=": "<"},
	"CONDITIONALS_BOUNDARY": {"<": "<=", "<=": "<", ">": ">=", ">=": ">"},
	"ARITHMETIC_BASE":       {"+": "-", "-": "+", "*": "/", "/": "*", "%": "*"},
	"INCREMENT_DECREMENT":   {"++": "--", "--": "++"},
	"INVERT_ASSIGNMENTS":    {"+=": "-=", "-=": "+=", "*=": "/=", "/=": "*="},
	"INVERT_LOGICAL":        {"&&": "||", "||": "&&"},
	"INVERT_LOOPCTRL":       {"break": "continue", "continue": "break"},
}

// place is where an operator begins.
type place struct {
	file         string
	line, column int
}

// askGremlins returns the kinds of mutants that Gremlins has for each operator. Even its dry run first runs a module's tests, so it gets
// a module without any, where the files are in a folder that the go command ignores.
func askGremlins(ctx context.Context, folder string, packages []*pkg) (map[place][]string, error) {
	const ignored = "_product/"
	module := filepath.Join(folder, "gremlins")
	texts := map[string]string{"go.mod": "module empty\n", "empty.go": "package empty\n"}
	for _, p := range packages {
		for _, f := range p.files {
			texts[ignored+f.path] = f.text
		}
	}
	for name, text := range texts {
		if err := write(filepath.Join(module, name), text); err != nil {
			return nil, err
		}
	}
	program, err := filepath.Abs(*gremlins)
	if err != nil {
		return nil, err
	}
	found := filepath.Join(folder, "gremlins.json")
	dryRun := exec.CommandContext(ctx, program, "unleash", "--dry-run", "--invert-assignments", "--invert-logical", "--invert-loopctrl", "--output", found)
	dryRun.Dir, dryRun.Env = module, append(os.Environ(), "GOWORK=off")
	if _, err := output(dryRun); err != nil {
		return nil, err
	}
	var reported struct {
		Files []struct {
			Name      string `json:"file_name"`
			Mutations []struct {
				Type         string
				Line, Column int
			}
		}
	}
	text, err := os.ReadFile(found)
	if err := errors.Join(err, json.Unmarshal(text, &reported)); err != nil {
		return nil, fmt.Errorf("read the report of Gremlins: %w", err)
	}
	kinds := make(map[place][]string)
	for _, f := range reported.Files {
		for _, m := range f.Mutations {
			at := place{strings.TrimPrefix(f.Name, ignored), m.Line, m.Column}
			kinds[at] = append(kinds[at], m.Type)
		}
	}
	return kinds, nil
}

func write(name, text string) error {
	return errors.Join(os.MkdirAll(filepath.Dir(name), 0o700), os.WriteFile(name, []byte(text), 0o600))
}
