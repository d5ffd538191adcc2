// Command worker runs the services of package shop for the process that has started it. It is built once with each library.
package main

import (
	"io"
	"log"
	"net/rpc"
	"os"

	"github.com/oncebox/oncebox/test/random/histories/upgrades/shop"
)

func main() {
	if err := rpc.Register(new(shop.Worker)); err != nil {
		log.Fatal(err)
	}
	rpc.ServeConn(struct {
		io.Reader
		io.WriteCloser
	}{os.Stdin, os.Stdout})
}
