package main

import (
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
)

// TestMain runs the tests in the top folder of the repository.
func TestMain(m *testing.M) {
	if err := os.Chdir("../.."); err != nil {
		panic(err)
	}
	m.Run()
}

var wholeTree = sync.OnceValues(func() (tree, error) { return readTree(".", allTags) })

func treeOf(t *testing.T) tree {
	t.Helper()
	found, err := wholeTree()
	require.NoError(t, err)
	return found
}

func TestLayers_EachPackageIsInOne(t *testing.T) {
	t.Parallel()
	listed, err := output(t.Context(), "go", "list", "-e", "-find", "-tags", allTags, "-f", "{{.ImportPath}}", "work")
	require.NoError(t, err)
	packages := strings.Fields(strings.NewReplacer(module+"/", "", module, ".").Replace(listed))
	require.ElementsMatch(t, packages, slices.Collect(maps.Keys(treeOf(t))))
	for _, dir := range packages {
		require.NotNil(t, homeOf(dir), "package %s is in no layer", dir)
	}
	require.Nil(t, homeOf("new"))
}

func TestLayers_TogetherRunEachTestOnce(t *testing.T) {
	t.Parallel()
	tree, inLayers := treeOf(t), make(map[string][]string)
	for _, l := range layers {
		p := newPlan()
		p.addLayer(tree, l, true, "")
		require.NotEmpty(t, p.choices, l.name)
		for dir, c := range p.choices {
			inLayers[dir] = append(inLayers[dir], c.tests...)
		}
	}
	for dir, pkg := range tree {
		require.ElementsMatch(t, pkg.tests, inLayers[dir], dir)
	}
}

func TestLayers_NameOnlyWhatIsThere(t *testing.T) {
	t.Parallel()
	tree, paths := treeOf(t), slices.Concat(alone, slowest, outside, strings.Fields(raced+" "+machinery))
	lists := []map[string]string{borrowed, shortForms}
	for _, l := range layers {
		paths, lists = append(paths, strings.Fields(l.packages+" "+l.subjects)...), append(lists, l.guests)
	}
	for subjects, tests := range writtenFor {
		paths, lists = append(paths, strings.Fields(subjects)...), append(lists, tests)
	}
	for _, path := range paths {
		_, err := os.Stat(strings.TrimSuffix(path, "/..."))
		require.NoError(t, err)
	}
	for _, list := range lists {
		for dir, patterns := range list {
			require.Contains(t, tree, dir)
			for pattern := range strings.FieldsSeq(patterns) {
				require.NotEmpty(t, named(pattern, tree[dir].tests...), "%s has no test %s", dir, pattern)
			}
		}
	}
}

// Otherwise only a run of that layer alone would show it.
func TestLayers_StartTheServersThatTheirTestsName(t *testing.T) {
	t.Parallel()
	for dir, pkg := range treeOf(t) {
		files, err := filepath.Glob(dir + "/*_test.go")
		require.NoError(t, err)
		p := newPlan()
		p.addTests(pkg, pkg.tests, true, "")
		for _, file := range files {
			text, err := os.ReadFile(file)
			require.NoError(t, err)
			for variable, server := range map[string]string{
				"NATS_URL": "-nats", "KAFKA_BROKERS": "-kafka", "AMQP_URL": "-rabbitmq", "REDIS_URL": "-redis",
				"MONGODB_URL": "-mongodb", "MONGODB_SHARDED_URL": "-mongodb-sharded",
			} {
				if regexp.MustCompile(`(Getenv\(|\bt, )"ONCEBOX_` + variable + `"\)`).Match(text) {
					require.Contains(t, p.servers(), server, file)
				}
			}
		}
	}
}

// corePackages returns what `make test` builds.
func corePackages(t *testing.T) []string {
	t.Helper()
	p, err := planOf(t.Context(), quick, "")
	require.NoError(t, err)
	require.Equal(t, []string{"-nats", "-postgres"}, p.servers())
	all := []string{"./test/env", "./test/layers"}
	for dir, c := range p.choices {
		require.False(t, c.raced, "the race detector needs a C compiler")
		all = append(all, "./"+dir)
	}
	return all
}

func TestCore_LinksNoOtherClient(t *testing.T) {
	t.Parallel()
	linked, err := output(t.Context(), slices.Concat([]string{"go", "list", "-deps", "-test", "-tags", coreTags}, corePackages(t))...)
	require.NoError(t, err)
	require.Contains(t, linked, "nats-server")
	for _, client := range []string{"franz-go", "sarama", "amqp091", "go-redis", "mongo-driver", "aws-sdk", "chromedp"} {
		require.NotContains(t, linked, client)
	}
}

func TestMake_OnlyCIInstallsSystemPackages(t *testing.T) {
	t.Parallel()
	found, _ := exec.CommandContext(t.Context(), "git", "grep", "-lE", `"apt-get"[,)]|(^|[;&|]|\t) *apt-get `, "--", ":!*.md", ":!*_test.go").Output()
	require.Equal(t, ".ci/run\n", string(found))
}

// Vetting compiles all that the two commands build, but links nothing.
func TestPortable_TestAndDemoCompileAndVet(t *testing.T) {
	for _, platform := range [][]string{{"GOOS=darwin", "GOARCH=arm64"}, {"GOOS=linux", "GOARCH=arm64"}} {
		for tags, packages := range map[string][]string{coreTags: corePackages(t), coreTags + ",nosql,noconsole": {"./examples/orders", "./test/env"}} {
			vet := exec.CommandContext(t.Context(), "go", append([]string{"vet", "-gcflags=all=-N -l -dwarf=false", "-tags", tags}, packages...)...)
			vet.Env = slices.Concat(os.Environ(), platform, []string{"CGO_ENABLED=0"})
			said, err := vet.CombinedOutput()
			require.NoError(t, err, "%v: %s", platform, said)
		}
	}
}
