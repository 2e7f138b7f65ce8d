/** Builds Istio's two images. The proxy is upstream Envoy, because Istio's own build is not available as a package. */
import { execFileSync } from 'node:child_process';
import { copyFileSync, cpSync, mkdirSync, mkdtempSync, rmSync, symlinkSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, dirname, join } from 'node:path';
import type { Podman } from '../../../scripts/image/podman.ts';
import {
  buildFromLines,
  buildImageArchive,
  type ImagePrograms,
  REDIS_IMAGE,
} from '../gateways/images.ts';
import type { Programs } from './programs.ts';

/** istiod-values.yaml has this hub and tag. */
const [PILOT_IMAGE, PROXY_IMAGE] = ['localhost/pilot:1', 'localhost/proxyv2:1'];
/** The names of Redis in the Kustomize component and in Istio's sample. */
const REDIS_ALIASES = ['docker.io/library/redis:7', 'docker.io/library/redis:alpine'];
const IPTABLES_EXTENSIONS = '/usr/lib/x86_64-linux-gnu/xtables';

/** Returns the path of an archive with every image that the test runs. */
export function buildImages(istio: Programs, programs: ImagePrograms): Promise<string> {
  return buildImageArchive('istio', programs, async (podman, base) => {
    await buildFromLines(podman, PILOT_IMAGE, istio.tools, [
      `FROM ${base}`,
      'COPY pilot-discovery /usr/local/bin/',
      'ENV CLOUD_PLATFORM=none',
      'USER 1337:1337',
      'ENTRYPOINT ["/usr/local/bin/pilot-discovery"]',
    ]);
    await buildProxyImage(podman, base, istio, programs.envoy);
    await podman.run('tag', REDIS_IMAGE, ...REDIS_ALIASES);
    return [PILOT_IMAGE, PROXY_IMAGE, ...REDIS_ALIASES];
  });
}

async function buildProxyImage(
  podman: Podman,
  base: string,
  { tools, checkout }: Programs,
  envoy: string,
): Promise<void> {
  const root = mkdtempSync(join(tmpdir(), 'weir-proxy-'));
  const copy = (source: string, target: string): void => {
    mkdirSync(dirname(join(root, target)), { recursive: true });
    copyFileSync(source, join(root, target));
  };
  const copyProgram = (source: string, target: string): void => {
    copy(source, target);
    const listed = execFileSync('ldd', [source], { encoding: 'utf8' });
    for (const [, library = ''] of listed.matchAll(/=> (\/\S+)/g))
      copy(library, `opt/lib/${basename(library)}`);
  };
  try {
    copy(join(tools, 'pilot-agent'), 'usr/local/bin/pilot-agent');
    copyProgram(envoy, 'usr/local/bin/envoy');
    const template = join(checkout, 'tools/packaging/common/envoy_bootstrap.json');
    copy(template, 'var/lib/istio/envoy/envoy_bootstrap_tmpl.json');
    // A sidecar's init container redirects the pod's traffic with whichever backend of iptables works.
    for (const [infix, backend] of Object.entries({
      '': 'nft',
      '-nft': 'nft',
      '-legacy': 'legacy',
    })) {
      const program = `/usr/sbin/xtables-${backend}-multi`;
      copyProgram(program, program);
      for (const name of ['iptables', 'ip6tables'])
        for (const suffix of ['', '-save', '-restore'])
          symlinkSync(program, join(root, `usr/sbin/${name}${infix}${suffix}`));
    }
    cpSync(IPTABLES_EXTENSIONS, join(root, IPTABLES_EXTENSIONS), {
      recursive: true,
      verbatimSymlinks: true,
    });
    await buildFromLines(podman, PROXY_IMAGE, root, [
      `FROM ${base}`,
      'COPY . /',
      'ENV LD_LIBRARY_PATH=/opt/lib PATH=/usr/local/bin:/usr/sbin:/usr/bin',
      // Otherwise, the agent calls the metadata addresses of cloud providers at startup.
      'ENV CLOUD_PLATFORM=none',
      'ENTRYPOINT ["/usr/local/bin/pilot-agent"]',
    ]);
  } finally {
    rmSync(root, { recursive: true });
  }
}
