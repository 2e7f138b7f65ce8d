// Prints the Envoy resources that Istio's generators build for an ingress gateway. Istio runs against an in-memory
// Kubernetes API and opens no port. Usage: istio MESH_CONFIG KUBERNETES_OBJECTS ISTIO_OBJECTS
package main

import (
	"encoding/json"
	"log"
	"os"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"istio.io/istio/pilot/pkg/model"
	"istio.io/istio/pilot/test/xds"
	"istio.io/istio/pkg/config/mesh"
	istiolog "istio.io/istio/pkg/log"
	"istio.io/istio/pkg/test"
)

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func toJSON[T proto.Message](messages []T) []json.RawMessage {
	list := []json.RawMessage{}
	for _, message := range messages {
		list = append(list, must(protojson.MarshalOptions{UseProtoNames: true}.Marshal(message)))
	}
	return list
}

func main() {
	logOptions := istiolog.DefaultOptions()
	logOptions.OutputPaths = []string{"stderr"}
	must(0, istiolog.Configure(logOptions))
	read := func(index int) string { return string(must(os.ReadFile(os.Args[index]))) }
	must(0, test.Wrap(func(t test.Failer) {
		server := xds.NewFakeDiscoveryServer(t, xds.FakeOptions{
			MeshConfig:             must(mesh.ApplyMeshConfigDefaults(read(1))),
			KubernetesObjectString: read(2),
			ConfigString:           read(3),
		})
		labels := map[string]string{"istio": "ingressgateway"}
		gateway := server.SetupProxy(&model.Proxy{
			Type:            model.Router,
			ConfigNamespace: "istio-system",
			IPAddresses:     []string{"127.0.0.9"},
			Labels:          labels,
			Metadata:        &model.NodeMetadata{Labels: labels, IstioVersion: "1.31.0"},
		})
		must(0, json.NewEncoder(os.Stdout).Encode(map[string]any{
			"Listener":           toJSON(server.Listeners(gateway)),
			"RouteConfiguration": toJSON(server.Routes(gateway)),
			"Cluster":            toJSON(server.Clusters(gateway)),
		}))
	}))
}
