// Runs h2spec, with its strict cases, over TLS against a port of this machine.
package main

import (
	"flag"
	"log"
	"time"

	"github.com/summerwind/h2spec"
	"github.com/summerwind/h2spec/config"
)

func main() {
	settings := config.Config{Host: "127.0.0.1", TLS: true, Insecure: true, Strict: true, MaxHeaderLen: 4000}
	flag.IntVar(&settings.Port, "port", 0, "the server's port")
	flag.StringVar(&settings.Path, "path", "/", "the path of the requests")
	flag.StringVar(&settings.CertFile, "cert", "", "the client's certificate")
	flag.StringVar(&settings.CertKeyFile, "key", "", "the client's key")
	flag.DurationVar(&settings.Timeout, "timeout", 5*time.Second, "the time limit for an answer")
	flag.Parse()
	if passed, err := h2spec.Run(&settings); !passed {
		log.Fatalln("h2spec has failed:", err)
	}
}
