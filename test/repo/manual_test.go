package repo_test

import (
	"cmp"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// textsOf returns the files with these endings, by their paths.
func textsOf(t *testing.T, endings ...string) map[string]string {
	t.Helper()
	texts := make(map[string]string)
	require.NoError(t, filepath.WalkDir(".", func(file string, entry fs.DirEntry, err error) error {
		file = filepath.ToSlash(file)
		switch {
		case err != nil:
			return err
		case entry.IsDir() && (strings.HasPrefix(entry.Name(), ".") && file != "." || entry.Name() == "testdata" || file == designs):
			return filepath.SkipDir
		case entry.IsDir() || !slices.Contains(endings, path.Ext(file)):
			return nil
		}
		text, err := os.ReadFile(file)
		texts[file] = string(text)
		return err
	}))
	return texts
}

// found returns the first group of each match.
func found(pattern, text string) (all []string) {
	for _, match := range regexp.MustCompile(pattern).FindAllStringSubmatch(text, -1) {
		all = append(all, match[1])
	}
	return all
}

func isTest(file string) bool {
	return strings.HasSuffix(file, "_test.go") || strings.HasPrefix(file, "test/") || strings.HasPrefix(file, "cmd/test/")
}

func TestManual_EachPromiseHasARowOfTests(t *testing.T) {
	t.Parallel()
	texts := textsOf(t, ".md")
	promises := func(page, end, pattern string) []string {
		text, _, _ := strings.Cut(texts[page], end)
		text = regexp.MustCompile(`\[([^\]]+)\]\([^)]+\)`).ReplaceAllString(text, "$1") // links differ by folder
		return found(pattern, strings.ReplaceAll(text, "| promise | tests |", ""))
	}
	made := promises("docs/guarantees.md", "\n## Crashes and outages", `(?m)^\* (?:\*\*)?(.+?)(?:\.\*\*|$)`)
	require.NotEmpty(t, made)
	require.Equal(t, made, promises("test/README.md", "\n## Other behaviour", `(?m)^\| ([^|]+) \|`))
}

// Run closes its ports at SIGTERM, and may then take 40 s.
func TestManual_TheManifestServesOnUntilRequestsAreRoutedAway(t *testing.T) {
	t.Parallel()
	manifest := textsOf(t, ".yaml")["docs/operations/kubernetes/worker.yaml"]
	seconds := func(pattern string) int {
		number, err := strconv.Atoi(strings.Join(found(pattern, manifest), ","))
		require.NoError(t, err, pattern)
		return number
	}
	wait := seconds(`preStop:\s+sleep: \{seconds: (\d+)\}`)
	require.Positive(t, wait)
	require.GreaterOrEqual(t, seconds(`terminationGracePeriodSeconds: (\d+)`), wait+40)
}

func TestManual_EachConstructorHasAnExample(t *testing.T) {
	t.Parallel()
	folders := make(map[string]string)
	for file, text := range textsOf(t, ".go") {
		if !strings.HasPrefix(file, "test/") && !strings.Contains(file, "internal/") {
			folders[path.Dir(file)] += text
		}
	}
	constructors := 0
	for folder, code := range folders {
		for _, name := range found(`\nfunc (New\w*)`, code) {
			if constructors++; !strings.Contains(code, "\nfunc Example"+name+"(") && !strings.Contains(code, "\nfunc Example"+name+"_") {
				t.Errorf("%s has no Example%s", folder, name)
			}
		}
	}
	require.NotZero(t, constructors)
}

func TestManual_WhatItNamesIsThere(t *testing.T) {
	t.Parallel()
	var tests, metrics strings.Builder
	packages := make(map[string]string)
	for file, text := range textsOf(t, ".go") {
		switch name := path.Base(path.Dir(file)); {
		case isTest(file):
			tests.WriteString(text)
		case name == "metrics":
			metrics.WriteString(text)
			fallthrough
		default:
			packages[name] += text
		}
	}
	makefile, err := os.ReadFile("Makefile")
	require.NoError(t, err)
	for pattern, exists := range map[string]func(name string) bool{
		`\b(Test[A-Z]\w*_\w+)`: func(name string) bool { return strings.Contains(tests.String(), "func "+name+"(") },
		"`make ([a-z/]+)": func(name string) bool {
			layer, _ := strings.CutPrefix(name, "test/")
			return strings.Contains(string(makefile), "\n"+name+":") || slices.Contains([]string{"", "all", "changed"}, layer) ||
				strings.Contains(tests.String(), `name: "`+layer+`", `)
		},
		"`((?:cmd|console|consumer|dedup|doctor|examples|internal|jobs|migrations|outbox|saga|shards|store|test)/[a-z0-9_/]+(?:\\.(?:go|sql|txt))?)`": func(name string) bool {
			_, err := os.Stat(name)
			return err == nil
		},
		`\boncebox_([a-z_]+_(?:total|seconds|bytes))`: func(name string) bool { return strings.Contains(metrics.String(), name+`"`) },
		"`((?:console|consumer|consumertest|dedup|health|httpguard|jobs|metrics|migrations|outbox|postgres|provider|saga|shards|store|webhook)\\.[A-Z]\\w*)": func(name string) bool {
			of, name, _ := strings.Cut(name, ".")
			return slices.ContainsFunc([]string{"\nfunc ", "\ntype ", "\nvar ", "\nconst ", "\n\t"}, func(before string) bool {
				return regexp.MustCompile(before + name + `\b`).MatchString(packages[of])
			})
		},
	} {
		named := 0
		for page, text := range textsOf(t, ".md") {
			for _, name := range found(pattern, text) {
				if named++; !exists(name) {
					t.Errorf("%s names %s, which is not there", page, name)
				}
			}
		}
		require.NotZero(t, named, pattern)
	}
}

func TestManual_LinksLeadSomewhereFromPagesAndFromCode(t *testing.T) {
	t.Parallel()
	fenced, unwanted := regexp.MustCompile("(?ms)^ *```.*?^ *```$"), regexp.MustCompile(`[^\w\- ]`)
	follow := func(from, file, anchor string) {
		if _, err := os.Stat(file); err != nil {
			t.Errorf("%s links to %s, which is not there", from, file)
			return
		}
		page, _ := os.ReadFile(file)                                                                                  // a folder has no anchors
		if anchor == "" || strings.HasPrefix(file, designs) && strings.Contains(string(page), `<a id="`+anchor+`"`) { // only generated pages have those
			return
		}
		for _, heading := range found(`(?m)^#+ (.+)$`, fenced.ReplaceAllString(string(page), "")) {
			if anchor == strings.ReplaceAll(unwanted.ReplaceAllString(strings.ToLower(heading), ""), " ", "-") { // as GitHub makes it
				return
			}
		}
		t.Errorf("%s links to %s#%s, which is not there", from, file, anchor)
	}
	for page, text := range textsOf(t, ".md") {
		for _, link := range found(`\]\(([^):\s]+)\)`, fenced.ReplaceAllString(text, "")) {
			to, anchor, _ := strings.Cut(link, "#")
			follow(page, path.Join(path.Dir(page), cmp.Or(to, path.Base(page))), anchor)
		}
	}
	for file, text := range textsOf(t, ".go", ".yaml", ".json", ".sql", ".html") {
		for _, link := range found(`(docs/[\w/-]+\.md(?:#[\w-]+)?)`, text) {
			// oncebox design writes idempotency-design into the user's own docs.
			if to, anchor, _ := strings.Cut(link, "#"); !isTest(file) && !strings.Contains(to, "idempotency-design") {
				follow(file, to, anchor)
			}
		}
	}
}
