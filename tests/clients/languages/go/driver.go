// grpc-go and go-spiffe. ../README.md describes the commands.
package main

import (
	"context"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/spiffe/go-spiffe/v2/svid/jwtsvid"
	"github.com/spiffe/go-spiffe/v2/workloadapi"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/credentials/xds"
	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/health"
	"google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	_ "google.golang.org/grpc/xds"
)

type object = map[string]any
type pairs [][2]string

type plan struct {
	Code     uint32 `json:"code"`
	Message  string `json:"message"`
	Headers  pairs  `json:"headers"`
	Trailers pairs  `json:"trailers"`
	Replies  int    `json:"replies"`
	Delay    int    `json:"delay"`
	Payload  string `json:"payload"`
}

type command struct {
	ID, Port, Timeout int
	HeaderLimit       uint32
	WaitForReady      bool
	Op, Target, Name  string
	Metadata          pairs
	Plan              plan
}

var (
	servers, channels sync.Map
	output, dialing   sync.Mutex
	certificates      = sync.OnceValue(func() *workloadapi.X509Source {
		return must(workloadapi.NewX509Source(context.Background()))
	})
)

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func write(line object) {
	output.Lock()
	defer output.Unlock()
	check(json.NewEncoder(os.Stdout).Encode(line))
}

// textCodec passes strings through, and leaves the libraries' own messages to protobuf.
type textCodec struct{ encoding.CodecV2 }

func (c textCodec) Marshal(message any) (mem.BufferSlice, error) {
	if text, ok := message.(string); ok {
		return mem.BufferSlice{mem.SliceBuffer(text)}, nil
	}
	return c.CodecV2.Marshal(message)
}

func (c textCodec) Unmarshal(data mem.BufferSlice, message any) error {
	if text, ok := message.(*string); ok {
		*text = string(data.Materialize())
		return nil
	}
	return c.CodecV2.Unmarshal(data, message)
}

func toMetadata(list pairs) metadata.MD {
	result := metadata.MD{}
	for _, pair := range list {
		if strings.HasSuffix(pair[0], "-bin") {
			pair[1] = string(must(hex.DecodeString(pair[1])))
		}
		result.Append(pair[0], pair[1])
	}
	return result
}

func toPairs(received metadata.MD) pairs {
	result := pairs{}
	for name, values := range received {
		for _, value := range values {
			if strings.HasSuffix(name, "-bin") {
				value = hex.EncodeToString([]byte(value))
			}
			result = append(result, [2]string{name, value})
		}
	}
	return result
}

func respond(port int, stream grpc.ServerStream) error {
	var request string
	if err := stream.RecvMsg(&request); err != nil {
		return err
	}
	var plan plan
	check(json.Unmarshal([]byte(request), &plan))
	if len(plan.Headers) > 0 {
		stream.SendHeader(toMetadata(plan.Headers))
	}
	received, _ := metadata.FromIncomingContext(stream.Context())
	reply := string(must(json.Marshal(object{"port": port, "metadata": toPairs(received), "payload": plan.Payload})))
	for range plan.Replies {
		if err := stream.SendMsg(reply); err != nil {
			return err
		}
	}
	select {
	case <-time.After(time.Duration(plan.Delay) * time.Millisecond):
	case <-stream.Context().Done():
		return stream.Context().Err()
	}
	stream.SetTrailer(toMetadata(plan.Trailers))
	return status.Error(codes.Code(plan.Code), plan.Message)
}

func serve(c command) {
	options := []grpc.ServerOption{grpc.UnknownServiceHandler(func(_ any, stream grpc.ServerStream) error {
		return respond(c.Port, stream)
	})}
	if c.HeaderLimit > 0 {
		options = append(options, grpc.MaxHeaderListSize(c.HeaderLimit))
	}
	server := grpc.NewServer(options...)
	grpc_health_v1.RegisterHealthServer(server, health.NewServer())
	servers.Store(c.Port, server)
	go server.Serve(must(net.Listen("tcp", fmt.Sprint(":", c.Port))))
}

func dial(target string) *grpc.ClientConn {
	dialing.Lock()
	defer dialing.Unlock()
	if channel, ok := channels.Load(target); ok {
		return channel.(*grpc.ClientConn)
	}
	creds := insecure.NewCredentials()
	if strings.HasPrefix(target, "xds:") {
		creds = must(xds.NewClientCredentials(xds.ClientOptions{FallbackCreds: credentials.NewTLS(nil)}))
	}
	channel := must(grpc.NewClient(target, grpc.WithTransportCredentials(creds)))
	channels.Store(target, channel)
	return channel
}

func call(c command) object {
	ctx, cancel := context.WithTimeout(context.Background(), time.Duration(c.Timeout)*time.Millisecond)
	defer cancel()
	ctx = metadata.NewOutgoingContext(ctx, toMetadata(c.Metadata))
	replies := []string{}
	var headers, trailers metadata.MD
	stream, err := dial(c.Target).NewStream(ctx, &grpc.StreamDesc{ServerStreams: true}, "/test.Echo/Run",
		grpc.WaitForReady(c.WaitForReady))
	if err == nil {
		stream.SendMsg(string(must(json.Marshal(c.Plan)))) // RecvMsg reports the status
		stream.CloseSend()
		var reply string
		for err = stream.RecvMsg(&reply); err == nil; err = stream.RecvMsg(&reply) {
			replies = append(replies, reply)
			write(object{"id": c.ID})
		}
		headers, _ = stream.Header()
		trailers = stream.Trailer()
	}
	if err == io.EOF {
		err = nil
	}
	result := status.Convert(err)
	return object{"code": uint32(result.Code()), "message": result.Message(), "replies": replies,
		"headers": toPairs(headers), "trailers": toPairs(trailers)}
}

func certificate() object {
	svid := must(certificates().GetX509SVID())
	bundle := must(certificates().GetX509BundleForTrustDomain(svid.ID.TrustDomain()))
	return object{"id": svid.ID.String(), "serial": svid.Certificates[0].SerialNumber.Text(16),
		"roots": len(bundle.X509Authorities())}
}

func token() string {
	source := must(workloadapi.NewJWTSource(context.Background()))
	defer source.Close()
	svid := must(source.FetchJWTSVID(context.Background(), jwtsvid.Params{Audience: "api"}))
	return must(jwtsvid.ParseAndValidate(svid.Marshal(), source, []string{"api"})).ID.String()
}

func run(c command) {
	defer func() {
		if failure := recover(); failure != nil {
			write(object{"id": c.ID, "error": fmt.Sprint(failure)})
		}
	}()
	var result any
	switch c.Op {
	case "serve":
		serve(c)
	case "stop":
		server, _ := servers.LoadAndDelete(c.Port)
		server.(*grpc.Server).GracefulStop()
	case "call":
		result = call(c)
	case "close":
		channel, _ := channels.LoadAndDelete(c.Target)
		check(channel.(*grpc.ClientConn).Close())
	case "certificate":
		result = certificate()
	case "token":
		result = token()
	case "consul":
		result = consulScenarios[c.Name](newConsulClient())
	default:
		panic(c.Op)
	}
	write(object{"id": c.ID, "result": result})
}

func main() {
	encoding.RegisterCodecV2(textCodec{encoding.GetCodecV2("proto")})
	for input := json.NewDecoder(os.Stdin); input.More(); {
		var c command
		check(input.Decode(&c))
		go run(c)
	}
}
