// Serves go-containerregistry's registry with the referrers API at the address in the first argument.
// failing/NAME and flooded/NAME are views of the repository NAME in which discovery goes wrong.
package main

import (
	"fmt"
	"log"
	"net/http"
	"os"
	"strings"

	"github.com/google/go-containerregistry/pkg/registry"
)

func flood(w http.ResponseWriter) {
	entries := make([]string, 100_000)
	for i := range entries {
		entries[i] = fmt.Sprintf(`{"digest":"sha256:%064x","size":2}`, i)
	}
	w.Header().Set("Content-Type", "application/vnd.oci.image.index.v1+json")
	fmt.Fprintf(w, `{"schemaVersion":2,"manifests":[%s]}`, strings.Join(entries, ","))
}

func main() {
	inner := registry.New(registry.WithReferrersSupport(true))
	views := strings.NewReplacer("/failing/", "/", "/flooded/", "/")
	log.Fatal(http.ListenAndServe(os.Args[1], http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		has := func(part string) bool { return strings.Contains(r.URL.Path, part) }
		switch {
		case has("/failing/") && (has("/referrers/") || has("/manifests/sha256-")):
			w.WriteHeader(http.StatusServiceUnavailable)
		case has("/flooded/") && has("/referrers/"):
			flood(w)
		default:
			r.URL.Path = views.Replace(r.URL.Path)
			inner.ServeHTTP(w, r)
		}
	})))
}
