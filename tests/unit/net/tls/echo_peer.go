// A TLS 1.3 echo peer for openssl_test.cc. It handles two connections, so that the second can resume the first.
//
//	echo_peer CERTIFICATE KEY ROOT               listens and prints its address
//	echo_peer CERTIFICATE KEY ROOT ADDRESS NAME  connects
package main

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"log"
	"net"
	"os"
)

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

// fragmenter splits the hello, which is not encrypted, into small records.
type fragmenter struct{ net.Conn }

func (f fragmenter) Write(data []byte) (int, error) {
	const handshake, header, piece = 22, 5, 40
	if data[0] != handshake {
		return f.Conn.Write(data)
	}
	end := header + int(data[3])<<8 + int(data[4])
	var out []byte
	for at := header; at < end; at += piece {
		part := data[at:min(at+piece, end)]
		out = append(append(out, handshake, data[1], data[2], 0, byte(len(part))), part...)
	}
	_, err := f.Conn.Write(append(out, data[end:]...))
	return len(data), err
}

func main() {
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(must(os.ReadFile(os.Args[3])))
	config := &tls.Config{
		Certificates:       []tls.Certificate{must(tls.LoadX509KeyPair(os.Args[1], os.Args[2]))},
		RootCAs:            roots,
		ClientCAs:          roots,
		ClientAuth:         tls.RequireAndVerifyClientCert,
		ClientSessionCache: tls.NewLRUClientSessionCache(1),
		MinVersion:         tls.VersionTLS13,
	}
	var next func() *tls.Conn
	if len(os.Args) > 4 {
		config.ServerName = os.Args[5]
		next = func() *tls.Conn { return tls.Client(fragmenter{must(net.Dial("tcp", os.Args[4]))}, config) }
	} else {
		listener := must(net.Listen("tcp", "127.0.0.1:0"))
		fmt.Println(listener.Addr())
		next = func() *tls.Conn { return tls.Server(fragmenter{must(listener.Accept())}, config) }
	}
	for range 2 {
		connection := next()
		must(io.Copy(connection, connection))
		fmt.Println("resumed:", connection.ConnectionState().DidResume)
		connection.Close()
	}
}
