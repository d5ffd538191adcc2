package kafkad

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/oncebox/oncebox/test/env/maven"
)

var tools = maven.Libraries{
	Folder: "kafka-tools-" + Version, Notice: "env: fetching Kafka's tools …",
	List: "62f3c5dd7aa3442d4c5bc6a95f86e2502178ea09de8e27f74d9563bf955e253c org/apache/kafka/kafka-tools/4.3.1/kafka-tools-4.3.1.jar",
}

// scripts has the class that each script in Kafka's bin runs.
var scripts = map[string]string{
	"kafka-acls.sh":             "org.apache.kafka.tools.AclCommand",
	"kafka-console-consumer.sh": "org.apache.kafka.tools.consumer.ConsoleConsumer",
	"kafka-console-producer.sh": "org.apache.kafka.tools.ConsoleProducer",
	"kafka-topics.sh":           "org.apache.kafka.tools.TopicCommand",
}

// WriteScripts puts Kafka's scripts for topics, rights, producing and consuming into dir. They run Kafka's own tools, with
// the java of PATH. It fails if a library can't be fetched.
func WriteScripts(ctx context.Context, dir string) error {
	var classes []string
	for _, part := range []maven.Libraries{libraries, tools} {
		jars, err := part.Fetch(ctx)
		if err != nil {
			return fmt.Errorf("write Kafka's scripts: %w", err)
		}
		classes = append(classes, filepath.Join(jars, "*"))
	}
	for name, class := range scripts {
		script := fmt.Sprintf("#!/bin/sh\nexec java %s -cp '%s' %s \"$@\"\n", strings.Join(quickStart, " "), strings.Join(classes, ":"), class)
		if err := os.WriteFile(filepath.Join(dir, name), []byte(script), 0o755); err != nil {
			return fmt.Errorf("write Kafka's scripts: %w", err)
		}
	}
	return nil
}
