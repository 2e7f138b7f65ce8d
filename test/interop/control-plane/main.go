// Command control-plane serves limits with go-control-plane, using the cache and identity settings of Envoy Gateway and
// Envoy AI Gateway. It serves one node, and requires client certificates and TLS 1.3.
//
// It first prints its addresses. On the control port, "PUT /limits?version=V" replaces all limits with a JSON
// list of RateLimitConfig, and "GET /heard" lists the stream events, one per line.
package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"sync"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	discoveryv3 "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"
	"github.com/envoyproxy/go-control-plane/pkg/cache/types"
	cachev3 "github.com/envoyproxy/go-control-plane/pkg/cache/v3"
	resourcev3 "github.com/envoyproxy/go-control-plane/pkg/resource/v3"
	serverv3 "github.com/envoyproxy/go-control-plane/pkg/server/v3"
	limitsv3 "github.com/envoyproxy/go-control-plane/ratelimit/config/ratelimit/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/protobuf/encoding/protojson"
)

// A client that rejects every response produces thousands of events per second.
const heardMax = 10_000

// heard records the stream events, oldest first.
type heard struct {
	mutex sync.Mutex
	lines []string
}

func (h *heard) add(format string, values ...any) {
	h.mutex.Lock()
	defer h.mutex.Unlock()
	if len(h.lines) < heardMax {
		h.lines = append(h.lines, fmt.Sprintf(format, values...))
	}
}

func (h *heard) ServeHTTP(response http.ResponseWriter, _ *http.Request) {
	h.mutex.Lock()
	defer h.mutex.Unlock()
	for _, line := range h.lines {
		fmt.Fprintln(response, line)
	}
}

func (h *heard) callbacks() serverv3.Callbacks {
	return serverv3.CallbackFuncs{
		StreamOpenFunc: func(context.Context, int64, string) error {
			h.add("opened")
			return nil
		},
		StreamClosedFunc: func(context.Context, int64, *corev3.Node) { h.add("closed") },
		StreamRequestFunc: func(_ context.Context, _ int64, request *discoveryv3.DiscoveryRequest) error {
			switch {
			case request.GetErrorDetail() != nil:
				h.add("refused %q", request.GetErrorDetail().GetMessage())
			case request.GetResponseNonce() != "":
				h.add("accepted %s", request.GetVersionInfo())
			default:
				h.add("asked by %s", request.GetNode().GetId())
			}
			return nil
		},
		StreamResponseFunc: func(_ context.Context, _ int64, _ *discoveryv3.DiscoveryRequest, answer *discoveryv3.DiscoveryResponse) {
			h.add("answered %s", answer.GetVersionInfo())
		},
	}
}

// limitsIn reads a JSON list of RateLimitConfig.
func limitsIn(from io.Reader) ([]types.Resource, error) {
	var list []json.RawMessage
	if err := json.NewDecoder(from).Decode(&list); err != nil {
		return nil, err
	}
	limits := make([]types.Resource, len(list))
	for i, each := range list {
		config := &limitsv3.RateLimitConfig{}
		if err := protojson.Unmarshal(each, config); err != nil {
			return nil, err
		}
		limits[i] = config
	}
	return limits, nil
}

func credentialsOf(cert, key, ca string) (credentials.TransportCredentials, error) {
	pair, err := tls.LoadX509KeyPair(cert, key)
	if err != nil {
		return nil, err
	}
	pem, err := os.ReadFile(ca)
	if err != nil {
		return nil, err
	}
	authorities := x509.NewCertPool()
	if !authorities.AppendCertsFromPEM(pem) {
		return nil, fmt.Errorf("%s contains no certificate", ca)
	}
	return credentials.NewTLS(&tls.Config{
		Certificates: []tls.Certificate{pair},
		ClientAuth:   tls.RequireAndVerifyClientCert,
		ClientCAs:    authorities,
		MinVersion:   tls.VersionTLS13,
	}), nil
}

func run() error {
	address := flag.String("address", "127.0.0.1:0", "where limits are handed out")
	node := flag.String("node", "envoy-ratelimit", "the only client that gets any")
	cert := flag.String("cert", "", "PEM file")
	key := flag.String("key", "", "PEM file")
	ca := flag.String("ca", "", "PEM file of the clients' authority")
	flag.Parse()

	secure, err := credentialsOf(*cert, *key, *ca)
	if err != nil {
		return err
	}
	all := &heard{}
	snapshots := cachev3.NewSnapshotCache(false, cachev3.IDHash{}, nil)
	server := grpc.NewServer(grpc.Creds(secure))
	discoveryv3.RegisterAggregatedDiscoveryServiceServer(server, serverv3.NewServer(context.Background(), snapshots, all.callbacks()))

	http.Handle("GET /heard", all)
	http.HandleFunc("PUT /limits", func(response http.ResponseWriter, request *http.Request) {
		limits, err := limitsIn(request.Body)
		if err == nil {
			var snapshot *cachev3.Snapshot
			version := request.URL.Query().Get("version")
			snapshot, err = cachev3.NewSnapshot(version, map[resourcev3.Type][]types.Resource{resourcev3.RateLimitConfigType: limits})
			if err == nil {
				err = snapshots.SetSnapshot(request.Context(), *node, snapshot)
			}
		}
		if err != nil {
			http.Error(response, err.Error(), http.StatusBadRequest)
		}
	})
	control, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	listener, err := net.Listen("tcp", *address)
	if err != nil {
		return err
	}
	fmt.Println(listener.Addr(), control.Addr())
	go func() { _ = http.Serve(control, nil) }()
	return server.Serve(listener)
}

func main() {
	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, "control-plane:", err)
		os.Exit(1)
	}
}
