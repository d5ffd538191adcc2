package main

import (
	"fmt"
	"io"
	"strings"
)

// Marks of a page: commands are in blocks of this kind, on lines that begin with the prompt. What
// follows each of them is its answer.
const (
	blockBegins = "```console"
	blockEnds   = "```"
	prompt      = "$ "
)

// play runs the commands of a page, and returns it with their new answers. It writes them to out as
// they come.
func play(text string, out io.Writer, answer func(command string) (string, error)) (played string, err error) {
	var whole strings.Builder
	to := io.MultiWriter(&whole, out)
	inBlock := false
	for line := range strings.Lines(text) {
		command, isCommand := strings.CutPrefix(line, prompt)
		switch said := strings.TrimSpace(line); {
		case !inBlock:
			inBlock = said == blockBegins
		case said == blockEnds:
			inBlock = false
		case !isCommand:
			continue // an old answer
		}
		if _, err := io.WriteString(to, line); err != nil {
			return "", err
		}
		if !inBlock || !isCommand {
			continue
		}
		answered, err := answer(strings.TrimSpace(command))
		if err != nil {
			return "", fmt.Errorf("%s: %w", strings.TrimSpace(command), err)
		}
		if _, err := io.WriteString(to, answered); err != nil {
			return "", err
		}
	}
	return whole.String(), nil
}
