// Command orders calls one service through the proxy and another without it, and reports its caller.
package main

import (
	"context"
	"fmt"
	"io"
	"log"
	"net/http"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/xds"
	health "google.golang.org/grpc/health/grpc_health_v1"
)

// This registers the xds:/// scheme.
import _ "google.golang.org/grpc/xds"

func stock(w http.ResponseWriter, r *http.Request) {
	response, err := http.Get("http://stock.mesh/")
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadGateway)
		return
	}
	defer response.Body.Close()
	w.WriteHeader(response.StatusCode)
	io.Copy(w, response.Body)
}

func caller(w http.ResponseWriter, r *http.Request) {
	caller := r.Header.Get("X-Forwarded-Client-Cert")
	fmt.Fprint(w, caller)
}

func greeter(channel *grpc.ClientConn) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithTimeout(r.Context(), 10*time.Second)
		defer cancel()
		response, err := health.NewHealthClient(channel).Check(ctx, &health.HealthCheckRequest{})
		if err != nil {
			http.Error(w, err.Error(), http.StatusBadGateway)
			return
		}
		fmt.Fprint(w, response.Status)
	}
}

func main() {
	creds, err := xds.NewClientCredentials(xds.ClientOptions{FallbackCreds: credentials.NewTLS(nil)})
	if err != nil {
		log.Fatal(err)
	}
	channel, err := grpc.NewClient("xds:///greeter", grpc.WithTransportCredentials(creds))
	if err != nil {
		log.Fatal(err)
	}
	http.HandleFunc("/stock", stock)
	http.HandleFunc("/caller", caller)
	http.HandleFunc("/greeter", greeter(channel))
	log.Fatal(http.ListenAndServe("127.0.0.1:8080", nil))
}
