// Prints what Envoy Gateway generates for one Gateway: the Envoy resources, the rate limit configuration, the statuses
// of the policies and the rate limit Deployment. Usage: envoy-gateway CONFIG RESOURCES
package main

import (
	"context"
	"encoding/json"
	"io"
	"log"
	"os"
	"path/filepath"
	"time"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	gwapiv1 "sigs.k8s.io/gateway-api/apis/v1"

	egv1a1 "github.com/envoyproxy/gateway/api/v1alpha1"
	"github.com/envoyproxy/gateway/internal/envoygateway/config"
	"github.com/envoyproxy/gateway/internal/gatewayapi"
	"github.com/envoyproxy/gateway/internal/gatewayapi/resource"
	"github.com/envoyproxy/gateway/internal/infrastructure/kubernetes/ratelimit"
	"github.com/envoyproxy/gateway/internal/logging"
	"github.com/envoyproxy/gateway/internal/xds/translator"
)

var logger = logging.DefaultLogger(io.Discard, egv1a1.LogLevelInfo)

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

// translateResources runs in host mode, which allows a backend on loopback and keeps the Gateway's port numbers.
func translateResources(server *config.Server, path string) *gatewayapi.TranslateResult {
	settings := server.EnvoyGateway
	resources := must(resource.LoadResourcesFromYAMLBytes(must(os.ReadFile(path)), false, settings))
	// The translator requires Envoy's client certificate to exist, but does not read it.
	resources.Secrets = append(resources.Secrets, &corev1.Secret{
		ObjectMeta: metav1.ObjectMeta{Name: "envoy", Namespace: server.ControllerNamespace},
		Data:       map[string][]byte{"tls.crt": []byte("unused"), "tls.key": []byte("unused")},
	})
	return must((&gatewayapi.Translator{
		GatewayControllerName:   settings.Gateway.ControllerName,
		GatewayClassName:        gwapiv1.ObjectName(resources.GatewayClass.Name),
		GlobalRateLimitEnabled:  settings.RateLimit != nil,
		EnvoyPatchPolicyEnabled: settings.ExtensionAPIs != nil && settings.ExtensionAPIs.EnableEnvoyPatchPolicy,
		BackendEnabled:          true,
		ControllerNamespace:     server.ControllerNamespace,
		RunningOnHost:           true,
		Logger:                  logger,
	}).Translate(context.Background(), resources))
}

func main() {
	server := must(config.New(os.Stderr, os.Stderr))
	settings := must(config.Decode(os.Args[1]))
	settings.SetEnvoyGatewayDefaults()
	server.EnvoyGateway = settings
	must(server.Validate())
	result := translateResources(server, os.Args[2])
	gateway := result.XdsIR["default/eg"]

	output := map[string]any{}
	xds := &translator.Translator{ControllerNamespace: server.ControllerNamespace, RuntimeFlags: settings.RuntimeFlags, Logger: logger}
	if settings.RateLimit != nil {
		xds.GlobalRateLimit = &translator.GlobalRateLimitSettings{
			ServiceURL: ratelimit.GetServiceURL(server.ControllerNamespace, server.DNSDomain),
			FailClosed: settings.RateLimit.FailClosed,
			Timeout:    must(time.ParseDuration(string(*settings.RateLimit.Timeout))),
		}
		output["RateLimitConfig"] = toJSON(translator.BuildRateLimitServiceConfig(gateway.HTTP))
		output["Deployment"] = must(ratelimit.NewResourceRender(server.ControllerNamespace, settings, nil).Deployment())
	}
	// A patch that finds no resource is reported in its policy's status, and the other resources are still served.
	table, err := xds.Translate(context.Background(), gateway)
	if table == nil {
		log.Fatal(err)
	}
	for typeURL, resources := range table.XdsResources {
		if name := filepath.Ext(typeURL)[1:]; name != "Secret" && name != "ClusterLoadAssignment" {
			output[name] = toJSON(resources)
		}
	}
	statuses := map[string]any{}
	for _, policy := range table.EnvoyPatchPolicyStatuses {
		statuses[policy.Name] = policy.Status
	}
	for _, policy := range result.BackendTrafficPolicies {
		statuses[policy.Name] = policy.Status
	}
	output["statuses"] = statuses
	must(0, json.NewEncoder(os.Stdout).Encode(output))
}
