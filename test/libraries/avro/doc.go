// Package avro runs the manual's recipe for Avro with a schema registry, against a registry on loopback.
package avro
