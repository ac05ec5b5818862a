// Sends a request to a URL with each method of the further arguments, and prints the statuses.
package main

import (
	"fmt"
	"io"
	"log"
	"net/http"
	"os"
	"strings"
)

func main() {
	for _, method := range os.Args[2:] {
		var body io.Reader
		if strings.HasPrefix(method, "P") {
			body = strings.NewReader("value")
		}
		request, err := http.NewRequest(method, os.Args[1], body)
		if err != nil {
			log.Fatal(err)
		}
		response, err := http.DefaultClient.Do(request)
		if err != nil {
			log.Fatal(err)
		}
		io.Copy(io.Discard, response.Body)
		response.Body.Close()
		fmt.Println(response.StatusCode)
	}
}
