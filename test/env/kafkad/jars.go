package kafkad

import (
	_ "embed"

	"github.com/oncebox/oncebox/test/env/maven"
)

// Version is the version of Kafka.
const Version = "4.3.1"

//go:embed jars.txt
var jarList string

var libraries = maven.Libraries{Folder: "kafka-" + Version, List: jarList, Notice: "env: fetching Kafka, about 45 MB …"}
