// A go-spiffe application for tests/clients/spiffe_clients.py. It finds the agent in SPIFFE_ENDPOINT_SOCKET.
//
//	watch          prints one JSON line for each X.509 update
//	jwt AUDIENCE   prints a JWT-SVID, after validating it locally and through the agent
//	serve ADDRESS  responds over mutual TLS with the caller's ID
//	get URL ID     prints the status and body from the server that has this ID
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"net/http"
	"os"

	"github.com/spiffe/go-spiffe/v2/spiffeid"
	"github.com/spiffe/go-spiffe/v2/spiffetls/tlsconfig"
	"github.com/spiffe/go-spiffe/v2/svid/jwtsvid"
	"github.com/spiffe/go-spiffe/v2/svid/x509svid"
	"github.com/spiffe/go-spiffe/v2/workloadapi"
)

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func emit(fields map[string]any) { fmt.Println(string(must(json.Marshal(fields)))) }

type watcher struct{}

func (watcher) OnX509ContextUpdate(update *workloadapi.X509Context) {
	svid := update.DefaultSVID()
	if _, _, err := x509svid.Verify(svid.Certificates, update.Bundles); err != nil {
		log.Fatal(err)
	}
	roots := must(update.Bundles.GetX509BundleForTrustDomain(svid.ID.TrustDomain())).X509Authorities()
	emit(map[string]any{"id": svid.ID.String(), "serial": svid.Certificates[0].SerialNumber.Text(16), "roots": len(roots)})
}

func (watcher) OnX509ContextWatchError(err error) { emit(map[string]any{"error": err.Error()}) }

func main() {
	ctx := context.Background()
	switch os.Args[1] {
	case "watch":
		log.Fatal(workloadapi.WatchX509Context(ctx, watcher{}))
	case "jwt":
		audience := os.Args[2]
		token := must(workloadapi.FetchJWTSVID(ctx, jwtsvid.Params{Audience: audience})).Marshal()
		must(jwtsvid.ParseAndValidate(token, must(workloadapi.FetchJWTBundles(ctx)), []string{audience}))
		must(workloadapi.ValidateJWTSVID(ctx, token, audience))
		fmt.Println(token)
	case "serve":
		source := must(workloadapi.NewX509Source(ctx))
		server := http.Server{
			Addr:      os.Args[2],
			TLSConfig: tlsconfig.MTLSServerConfig(source, source, tlsconfig.AuthorizeAny()),
			Handler: http.HandlerFunc(func(out http.ResponseWriter, request *http.Request) {
				fmt.Fprint(out, request.TLS.PeerCertificates[0].URIs[0])
			}),
		}
		log.Fatal(server.ListenAndServeTLS("", ""))
	case "get":
		source := must(workloadapi.NewX509Source(ctx))
		config := tlsconfig.MTLSClientConfig(source, source, tlsconfig.AuthorizeID(must(spiffeid.FromString(os.Args[3]))))
		client := http.Client{Transport: &http.Transport{TLSClientConfig: config}}
		response := must(client.Get(os.Args[2]))
		fmt.Println(response.StatusCode, string(must(io.ReadAll(response.Body))))
	}
}
