// Package console tests the web console with a real Chromium, on a shop that has had a bad night, and on a service that runs. test/measure/console measures it.
package console
