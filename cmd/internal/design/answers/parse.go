package answers

import (
	"regexp"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"
)

// parse parses YAML. It notes every typo that it can recover from, or else the first syntax error.
func (r *reader) parse(content []byte) *yaml.Node {
	lines := strings.Split(string(content), "\n")
	for range most {
		var document yaml.Node
		err := yaml.Unmarshal([]byte(strings.Join(lines, "\n")), &document)
		if err == nil {
			if len(document.Content) == 0 {
				return nil
			}
			r.second(lines)
			return r.resolve(document.Content[0])
		}
		complaint := complaints.FindStringSubmatch(err.Error())
		at, _ := strconv.Atoi(complaint[1])
		if r.tabs(lines) || r.repair(lines, at, complaint[2]) {
			continue
		}
		if len(r.mistakes) == 0 {
			line, text := unreadable(lines, min(max(at, 1), len(lines)), complaint[2])
			r.wrong(&yaml.Node{Line: line, Column: indent(lines[line-1]) + 1}, "%s", text)
		}
		return nil
	}
	return nil
}

// second notes where another document begins in the file, of which YAML's parser would say nothing.
func (r *reader) second(lines []string) {
	begun := false
	for i, line := range lines {
		if strings.HasPrefix(line, "---") && begun {
			r.wrong(&yaml.Node{Line: i + 1, Column: 1}, "this line ends the file for YAML: leave it out")
			return
		}
		begun = begun || line != "" && line[0] != '#' && line[0] != '%'
	}
}

// complaints are those of YAML's parser. Without a line they are about the first, or about all.
var complaints = regexp.MustCompile(`^(?:yaml: )?(?:line (\d+): )?(.*)`)

func indent(line string) int { return len(line) - len(strings.TrimLeft(line, " \t")) }

// tabs notes the lines that begin with tabs, and puts spaces there.
func (r *reader) tabs(lines []string) (found bool) {
	for i, line := range lines {
		before := line[:indent(line)]
		if at := strings.IndexByte(before, '\t'); at >= 0 {
			found = true
			r.wrong(&yaml.Node{Line: i + 1, Column: at + 1}, "a tab: YAML wants spaces here")
			lines[i] = strings.ReplaceAll(before, "\t", tab) + line[len(before):]
			r.tabbed[i+1] = strings.Count(before, "\t") * (len(tab) - 1)
		}
	}
	return found
}

// tab is how wide most editors show one, so that people have put the line where they wanted it.
const tab = "    "

// slip is a mistake against YAML that is seen in its line. What follows can still be read.
type slip struct {
	// says are parts of the parser's messages.
	says string
	// at finds what is wrong as its group. Up to the end of the line it is exchanged.
	at      *regexp.Regexp
	instead string
	text    string
}

const quotes = "put quotes around the whole text: \"…\""

var slips = []slip{
	{"mapping values", regexp.MustCompile(`^[^:]+: .*?(:(?: .*)?)$`), "", "a colon within a text: " + quotes},
	{"cannot start any token", regexp.MustCompile("^ *(```.*)"), "", "this line is Markdown's, not YAML's: leave it out"},
	{"cannot start any token", regexp.MustCompile("(?:^|: |- |, |\\[) *([`@%].*)"), "_", "a text can't begin with this sign: " + quotes},
	{"unknown anchor", regexp.MustCompile(`(?:: |- |, |\[) *(\*.*)`), "_", "a text can't begin with this sign: " + quotes},
	{"block sequence entries", regexp.MustCompile(`: *(- .*)`), "_", "a list begins on a line of its own, and a text that begins like one needs quotes: \"…\""},
	{"comment or line break", regexp.MustCompile(`: *([|>].*)`), "_", "a text can't begin with this sign: " + quotes},
	{"mapping keys", regexp.MustCompile(`: *(\? .*)`), "_", "a text can't begin with this sign: " + quotes},
	{"expected key", regexp.MustCompile(`: *('[^']*'[^' ].*|"[^"]*" *[^ #].*)`), "_", "the text goes on after its closing quote: put the other kind of quotes around it"},
	{"',' or ']'", regexp.MustCompile(`(?::|-|,) *(\[[^\]]*)$`), "", "a list is not closed: `]` is missing"},
	{"',' or '}'", regexp.MustCompile(`(?::|-|,) *(\{[^}]*)$`), "", "this is not closed: `}` is missing"},
	{"end of stream", regexp.MustCompile(`(?::|-|,|\[) *("[^"]*|'[^']*)$`), "", "a quotation mark is missing at the end of this text"},
	{"mapping values|expected ':'", regexp.MustCompile(`^ *([\w-]+:[^ ].*)`), "", "a space is missing after the colon"},
	{"mapping values|expected ':'", regexp.MustCompile(`^ *([^-:# ][^:#]*)$`), "", "a colon is missing after this"},
}

// repair notes the slip that the parser complains of, and takes it out. The parser may notice it a line later.
func (r *reader) repair(lines []string, at int, complaint string) bool {
	from, to := max(at-2, 0), min(at+1, len(lines))
	if at == 0 || strings.Contains(complaint, "end of stream") {
		from, to = 0, len(lines)
	}
	for _, slip := range slips {
		if !regexp.MustCompile(slip.says).MatchString(complaint) {
			continue
		}
		for i := from; i < to; i++ {
			if found := slip.at.FindStringSubmatchIndex(lines[i]); found != nil {
				before := lines[i][:found[2]]
				r.wrong(&yaml.Node{Line: i + 1, Column: len([]rune(before)) + 1}, "%s", slip.text)
				lines[i] = before + slip.instead
				return true
			}
		}
	}
	return false
}

// unreadable says in plain words what the parser complains of, and in which line.
func unreadable(lines []string, at int, complaint string) (int, string) {
	switch {
	case strings.Contains(complaint, "expected key"):
		if line := misplaced(lines); line > 0 {
			return line, "this line is indented differently from the lines that it belongs with"
		}
	case strings.Contains(complaint, "mapping values"):
		return at, "this line is indented under a line that already has a value"
	}
	return at, "invalid YAML: " + complaint
}

// misplaced is the first line that goes back to a column in which none before it began, or 0.
func misplaced(lines []string) int {
	var columns []int
	for i, line := range lines {
		begins := indent(line)
		if text := strings.TrimSpace(line); text == "" || text[0] == '#' {
			continue
		}
		back := false
		for len(columns) > 0 && columns[len(columns)-1] > begins {
			columns, back = columns[:len(columns)-1], true
		}
		if len(columns) == 0 || columns[len(columns)-1] < begins {
			if back {
				return i + 1
			}
			columns = append(columns, begins)
		}
	}
	return 0
}
