// Like `probe resolve NAME...`, but with Go's own resolver.
package main

import (
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
)

func main() {
	for _, name := range os.Args[2:] {
		addresses, err := net.LookupHost(name)
		var failure *net.DNSError
		switch {
		case err == nil:
			fmt.Println(strings.Join(addresses, ","))
		case errors.As(err, &failure) && failure.IsNotFound:
			fmt.Println("no such name")
		default:
			fmt.Println(err)
		}
	}
}
