package main

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"

	"github.com/oncebox/oncebox/cmd/internal/cli"
	"github.com/oncebox/oncebox/internal/engine/defaults"
)

// manifest is what matters of a Deployment, a Job or a CronJob.
type manifest struct {
	Kind string
	Spec struct {
		Template    podTemplate
		JobTemplate struct {
			Spec struct{ Template podTemplate }
		} `yaml:"jobTemplate"`
	}
}

type podTemplate struct {
	Spec struct {
		Grace      int `yaml:"terminationGracePeriodSeconds"`
		Containers []struct {
			Args []string
			Env  []struct {
				Name      string
				ValueFrom struct {
					SecretKeyRef struct{ Name string } `yaml:"secretKeyRef"`
				} `yaml:"valueFrom"`
			}
			LivenessProbe  probe `yaml:"livenessProbe"`
			ReadinessProbe probe `yaml:"readinessProbe"`
		}
	}
}

type probe struct {
	HTTPGet struct{ Path string } `yaml:"httpGet"`
}

// longestClose is how long Watermill's router waits for its handlers, and longer than our subscribers do.
const longestClose = 30 * time.Second

func TestKubernetes_ManifestsFitTheProgram(t *testing.T) {
	t.Parallel()
	files, err := filepath.Glob(operations + "/kubernetes/*.yaml")
	require.NoError(t, err)
	kinds := make(map[string]int)
	for _, file := range files {
		text, err := os.ReadFile(file)
		require.NoError(t, err)
		var one manifest
		require.NoError(t, yaml.Unmarshal(text, &one), file)
		kinds[one.Kind]++
		pod := one.Spec.Template.Spec
		if one.Kind == "CronJob" {
			pod = one.Spec.JobTemplate.Spec.Template.Spec
		}
		require.Len(t, pod.Containers, 1, file)
		container := pod.Containers[0]
		require.Equal(t, cli.DSNVariable, container.Env[0].Name, file)
		for _, variable := range container.Env {
			require.NotEmpty(t, variable.ValueFrom.SecretKeyRef.Name, "%s: %s is a secret", file, variable.Name)
		}
		if one.Kind != "Deployment" {
			mustBeThere(t, file, container.Args, true)
			continue
		}
		require.Greater(t, time.Duration(pod.Grace)*time.Second, longestClose)
		require.Greater(t, longestClose, defaults.ShutdownGrace)
		about, err := os.ReadFile("../../health/doc.go")
		require.NoError(t, err)
		for handler, path := range map[string]string{"Live": container.LivenessProbe.HTTPGet.Path, "Ready": container.ReadinessProbe.HTTPGet.Path} {
			require.True(t, slices.ContainsFunc(strings.Split(string(about), "\n"), func(line string) bool {
				return strings.Contains(line, `mux.HandleFunc("`+path+`", h.`+handler+`)`)
			}), "package health does not answer %q by %s", path, handler)
		}
	}
	require.Equal(t, map[string]int{"Deployment": 1, "Job": 1, "CronJob": 1}, kinds)
}
