// Command node is a kubelet that neither creates pod cgroups nor changes the host's kernel settings.
// Container limits still apply.
package main

import (
	"context"
	"fmt"
	"os"

	"github.com/spf13/pflag"
	"k8s.io/apiserver/pkg/util/feature"
	kubelet "k8s.io/kubernetes/cmd/kubelet/app"
	"k8s.io/kubernetes/cmd/kubelet/app/options"
	"k8s.io/kubernetes/pkg/kubelet/cm"
)

func run(ctx context.Context, words []string) error {
	server, err := options.NewKubeletServer()
	if err != nil {
		return err
	}
	flags := pflag.NewFlagSet("node", pflag.ContinueOnError)
	server.AddFlags(flags)
	options.AddGlobalFlags(flags)
	if err := flags.Parse(words); err != nil {
		return err
	}
	parts, err := kubelet.UnsecuredDependencies(ctx, server, feature.DefaultFeatureGate)
	if err != nil {
		return err
	}
	parts.ContainerManager = cm.NewStubContainerManager()
	return kubelet.Run(ctx, server, parts, feature.DefaultFeatureGate)
}

func main() {
	if err := run(context.Background(), os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}
